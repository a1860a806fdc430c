//! Panics in the functions that a program passes to the libraries.

use mainstay_client::{Entry, Error, Key};
use mainstay_controller::{Controller, Index, Object, Options};
use tokio::sync::mpsc;

use crate::library::{
    connect,
    controllers::{Report, numbers},
    with_server,
};

/// Panics without calling the panic hook, because this panic is intended.
pub(super) fn unwind() -> ! {
    std::panic::resume_unwind(Box::new("bad luck"))
}

#[test]
fn a_handler_that_panics_stops_nothing_else() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let keys = numbers(&client, "n/").await;
        let broken = keys.handle(|_| unwind());
        let (sender, mut handled) = mpsc::unbounded_channel();
        let _other = keys.handle(move |change| sender.send(change.key.clone()).unwrap());
        for key in ["n/a", "n/b"] {
            let written = client.put(key, "1").await.unwrap();
            assert!(keys.at_least(written).await.unwrap().get(key).unwrap().is_some());
            assert_eq!(handled.recv().await.unwrap(), key);
        }
        let error = broken.panicked().await;
        assert!(matches!(error, Error::Panicked { .. }), "{error:?}");
        assert_eq!(error.to_string(), "the handler of n/a panicked: bad luck");

        // A controller that cannot find the owner of an object would miss work.
        let controller = Controller::new(&keys).owns(&keys, |_| -> Option<Key> { unwind() });
        let ended = controller.run(Report::of(&keys).0, std::future::pending()).await;
        assert!(matches!(ended, Err(Error::Panicked { .. })), "{ended:?}");
    });
}

#[test]
fn a_panic_for_one_key_is_the_failure_of_that_key() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let decode = |entry: &Entry| match entry.value.to_string().parse::<u32>() {
            Ok(11) => unwind(),
            parsed => parsed,
        };
        let index = Index::new(|number: &Object<u32>| if number.value == 12 { unwind() } else { ["all"] });
        let keys = Options::new(decode).index(&index).open(&client, "n/").await.unwrap();
        let (report, mut lines) = Report::of(&keys);
        let controller = tokio::spawn(Controller::new(&keys).run(report, std::future::pending()));
        for value in ["11", "12", "13", "14"] {
            client.put(format!("n/{value}"), value).await.unwrap();
        }
        lines.expect(&["n/13: the reconciler panicked: bad luck", "n/14 is 14"]).await;
        let view = keys.view();
        let reasons: Vec<&str> = view.undecodable().map(|wrong| wrong.reason.as_str()).collect();
        assert_eq!(reasons, ["the decoder panicked: bad luck", "an index panicked: bad luck"]);
        assert_eq!(view.find(&index, "all").count(), 2);
        controller.abort();
    });
}
