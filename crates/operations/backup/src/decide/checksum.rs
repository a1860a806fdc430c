//! The checksum of a JSON document. It is one more field, which readers that do not know it skip.

use serde_json::Value;

const FIELD: &str = "checksum";

/// The sum over all other fields. Neither their order nor white space changes it.
fn of(document: &Value) -> u32 {
    let mut rest = document.clone();
    rest.as_object_mut().and_then(|fields| fields.remove(FIELD));
    rest.sort_all_objects();
    crc32c::crc32c(rest.to_string().as_bytes())
}

pub(crate) fn add(document: &mut Value) {
    document[FIELD] = of(document).into();
}

/// A document without a checksum passes: the format began without them.
pub(crate) fn check(document: &Value) -> Result<(), String> {
    match document.get(FIELD) {
        Some(stored) if *stored != of(document) => Err("it does not match its checksum".to_owned()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn no_changed_bit_gives_other_contents() {
        let plain = json!({ "format": 1, "ended": true, "keep": { "last": 5, "points": null }, "key": "a1" });
        let mut document = plain.clone();
        add(&mut document);
        assert_eq!((check(&plain), check(&document)), (Ok(()), Ok(())));
        let text = serde_json::to_vec_pretty(&document).unwrap();
        for bit in 0..text.len() * 8 {
            let mut changed = text.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            if let Some(read) =
                serde_json::from_slice::<Value>(&changed).ok().filter(|read| check(read).is_ok())
            {
                assert!(
                    plain.as_object().unwrap().iter().all(|(name, value)| read[name] == *value),
                    "{read}"
                );
            }
        }
    }
}
