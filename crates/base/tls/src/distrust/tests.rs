use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, IsCa, Issuer, KeyIdMethod,
    KeyPair, RevokedCertParams, date_time_ymd,
};

use super::*;
use crate::revocation::name_entry;

/// All authorities have the same name.
struct Authority(Vec<u8>, Issuer<'static, KeyPair>);

impl Authority {
    fn new() -> Authority {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        Authority(params.self_signed(&key).unwrap().der().to_vec(), Issuer::new(params, key))
    }

    fn sign(&self, organization: &str, name: &str, serial: &[u8]) -> Vec<u8> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.distinguished_name.push(DnType::OrganizationName, organization);
        params.serial_number = Some(serial.to_vec().into());
        params.signed_by(&KeyPair::generate().unwrap(), &self.1).unwrap().der().to_vec()
    }

    /// A list that has expired long ago.
    fn list(&self, entries: &[&[u8]]) -> Arc<List> {
        let entry = |serial: &&[u8]| RevokedCertParams {
            serial_number: serial.to_vec().into(),
            revocation_time: date_time_ymd(2001, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: date_time_ymd(2001, 1, 1),
            next_update: date_time_ymd(2002, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: entries.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        Arc::new(List::verify(params.signed_by(&self.1).unwrap().der(), &[&self.0]).unwrap())
    }

    fn refuses(&self, distrust: &Distrust, certificate: &[u8]) -> bool {
        distrust.check(certificate, &issued::key_id(&self.0).into_iter().collect()).is_err()
    }
}

#[test]
fn only_the_key_of_an_authority_makes_a_list() {
    let (own, namesake) = (Authority::new(), Authority::new());
    let list = own.list(&[&[1]]);
    assert!(List::verify(&list.der, &[&namesake.0]).is_none());
    assert_eq!(List::verify(&list.der, &[&namesake.0, &own.0]).unwrap().authority, own.0);
    for at in 0..list.der.len() {
        let mut changed = list.der.clone();
        changed[at] ^= 1;
        assert!(List::verify(&changed, &[&own.0]).is_none(), "{at}");
    }
}

#[test]
fn lists_add_up_unless_they_were_reset() {
    let own = Authority::new();
    let reset = own.list(&[&[4]]);
    let distrust =
        Distrust::new(Revocations { ignored: [reset.id.clone()].into(), ..Revocations::default() });
    for list in [own.list(&[&[1]]), own.list(&[&[1], &[0x82]]), own.list(&[&[3]]), own.list(&[]), reset] {
        distrust.add(list);
    }
    let refused = [1, 0x82, 3, 4].map(|serial| own.refuses(&distrust, &own.sign("", "ann", &[serial])));
    assert_eq!((refused, distrust.revocations().lists.len()), ([true, true, true, false], 2));
}

#[test]
fn a_list_reaches_other_authorities_by_unique_serials_and_while_it_is_trusted() {
    let (own, other) = (Authority::new(), Authority::new());
    let distrust = Distrust::default();
    distrust.add(own.list(&[&[1], &[7; 16]]));
    assert!(!own.refuses(&distrust, &other.sign("", "ann", &[1])));
    assert!(own.refuses(&distrust, &other.sign("", "ann", &[7; 16])));
    assert!(!other.refuses(&distrust, &other.sign("", "ann", &[7; 16])));
}

#[test]
fn names_and_bars_spare_later_keys() {
    const TIME: u64 = 1_800_000_000_000;
    let own = Authority::new();
    let distrust = Distrust::default();
    distrust.add(own.list(&[&name_entry("ann", TIME)]));
    distrust.set_bars(Bars { organization: "members", before: [("db3".to_owned(), TIME)].into() });
    let serials = [vec![9], issued::dated_serial(TIME - 1, [0; 10]), issued::dated_serial(TIME, [0; 10])];
    for (organization, name, is_meant) in
        [("", "ann", true), ("", "bob", false), ("members", "db3", true), ("", "db3", false)]
    {
        let refused =
            serials.each_ref().map(|one| own.refuses(&distrust, &own.sign(organization, name, one)));
        assert_eq!(refused, [is_meant, is_meant, false], "{organization} {name}");
    }
}
