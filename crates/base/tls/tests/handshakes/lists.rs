//! A revocation list in a file revokes its serial numbers, whatever else it contains, as in etcd.

use std::fs;

use rcgen::KeyPair;

use crate::{Case, Maker, leaf, shake};

const SERIAL: [u8; 20] = [0x55; 20];
const SEQUENCE: u8 = 0x30;

fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let [high, low] = u16::try_from(content.len()).unwrap().to_be_bytes();
    [&[tag, 0x82, high, low][..], &content].concat()
}

fn extensions(id: u8, value: &[u8]) -> Vec<u8> {
    let fields: [&[u8]; 3] = [&[6, 3, 0x55, 0x1d, id], &[1, 1, 0xff], &element(4, &[value])];
    element(SEQUENCE, &[&element(SEQUENCE, &fields)])
}

/// Lists with this serial number, by an unknown issuer with an unknown algorithm.
fn kinds(serial: &[u8]) -> Vec<(&'static str, Vec<u8>)> {
    let time = element(0x17, &[b"260101000000Z"]);
    let algorithm = element(SEQUENCE, &[&[6, 1, 42]]);
    let start = [&algorithm[..], &element(SEQUENCE, &[]), &time].concat();
    let entries =
        |more: &[u8]| element(SEQUENCE, &[&element(SEQUENCE, &[&element(2, &[serial]), &time, more])]);
    let list = |fields: &[&[u8]]| element(SEQUENCE, &[&element(SEQUENCE, fields), &algorithm, &[3, 1, 0]]);
    let own = |id, value| element(0xa0, &[&extensions(id, value)]);
    let (version, plain): (&[u8], _) = (&[2, 1, 1], entries(&[]));
    vec![
        ("version 1", list(&[&start, &time, &plain])),
        ("no extensions", list(&[version, &start, &time, &plain])),
        ("no next update", list(&[version, &start, &plain])),
        ("a reason", list(&[version, &start, &time, &entries(&extensions(21, &[10, 1, 1]))])),
        ("a delta", list(&[version, &start, &time, &plain, &own(27, &[2, 1, 1])])),
        ("indirect", list(&[version, &start, &time, &plain, &own(28, &[SEQUENCE, 3, 0x84, 1, 0xff])])),
        ("a newline at the end", [list(&[version, &start, &plain]), b"\n".to_vec()].concat()),
    ]
}

#[test]
fn only_the_serial_numbers_count() {
    let maker = Maker::new();
    let path = maker.dir.path().join("crl");
    for serial in [&SERIAL[..], &[7]] {
        let mut params = leaf();
        params.serial_number = Some(serial.to_vec().into());
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &maker.root).unwrap();
        let shown = maker.write(&certificate.pem(), &key);
        let with = |list: &[u8]| {
            fs::write(&path, list).unwrap();
            shake(&Case { crl: Some(path.clone()), ..shown.clone() })
        };
        for ((kind, listed), (_, other)) in kinds(serial).into_iter().zip(kinds(&[8])) {
            assert!(with(&listed).is_err_and(|error| error.contains("Revoked")), "{kind}");
            assert_eq!(with(&other), Ok(()), "{kind}");
            assert!(
                with(&other[..other.len() - 2]).is_err_and(|error| error.contains("revocation list")),
                "{kind}"
            );
        }
        assert!(with(certificate.der()).is_err_and(|error| error.contains("revocation list")));
    }
}
