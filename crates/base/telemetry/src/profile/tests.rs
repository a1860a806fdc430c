use std::io::Read;

use flate2::read::GzDecoder;
use prost::Message;

use super::{format::Encoded, *};

fn page(path: &str, query: &[(&str, &str)]) -> Page {
    let parameter = |name: &str| query.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).into());
    match answer(path, &parameter, &[]) {
        Answer::Page(page) => page,
        Answer::Later(..) => panic!("{path} is answered at once"),
    }
}

fn decoded(page: &Page) -> Encoded {
    let mut bytes = Vec::new();
    GzDecoder::new(&page.body[..]).read_to_end(&mut bytes).unwrap();
    Encoded::decode(&bytes[..]).unwrap()
}

#[test]
fn cpu_time_is_reported_by_thread() {
    let Answer::Later(time, mut measurement) = answer("profile", &|_| None, &[]) else {
        panic!("it takes time")
    };
    assert_eq!(time, Duration::from_secs(30));
    // Lowers the baseline, so that this thread appears to use one more second of CPU time.
    let id = rustix::thread::gettid().as_raw_nonzero().get() as u64;
    let mine = measurement.before.get_mut(&id).unwrap();
    mine.name = "other".into();
    mine.ticks[0] -= 100;
    let profile = decoded(&measurement.page());
    let text = |index: i64| profile.string_table[index as usize].as_str();
    let types: Vec<_> = profile.sample_type.iter().map(|t| (text(t.kind), text(t.unit))).collect();
    assert_eq!(types, [("samples", "count"), ("cpu", "nanoseconds")]);
    let sample = profile.sample.iter().max_by_key(|sample| sample.value[1]).unwrap();
    assert!(sample.value[0] >= 100 && sample.value[1] == sample.value[0] * TICK_NANOS, "{sample:?}");
    let name = |id: u64| text(profile.function[id as usize - 1].name);
    assert_eq!(name(sample.location_id[0]), "program");
}

#[test]
fn threads_and_memory() {
    let threads = decoded(&page("goroutine", &[]));
    assert!(!threads.sample.is_empty());
    let list = String::from_utf8(page("threadcreate", &[("debug", "1")]).body).unwrap();
    assert!(list.starts_with("threadcreate profile: total "), "{list}");
    let heap = decoded(&page("heap", &[]));
    assert!(heap.sample.iter().map(|sample| sample.value[0]).sum::<i64>() > 100_000);
}

#[test]
fn unavailable_profiles_give_the_reason() {
    for path in ["trace", "mutex", "nonsense"] {
        assert_eq!(page(path, &[]).status, 404);
    }
    assert!(String::from_utf8(page("trace", &[]).body).unwrap().contains("no such profile"));
    assert_eq!(page("", &[]).status, 200);
}
