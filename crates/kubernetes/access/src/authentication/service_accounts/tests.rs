use base64::engine::general_purpose::STANDARD;

use super::*;
use crate::{
    authentication::{claims::LEGACY_CLAIMS, tests::account_settings},
    testing::{Objects, run},
};

fn open(dir: &Path) -> ServiceAccounts {
    ServiceAccounts::open(dir, &account_settings()).unwrap()
}

fn account() -> Value {
    json!({"metadata": {"namespace": "n", "name": "a", "uid": "u"}})
}

fn issue(accounts: &ServiceAccounts, spec: Value) -> Result<String> {
    let pod = Reference { name: "p".into(), uid: "v".into() };
    let answer = accounts.answer(&account(), &json!({ "spec": spec }), &[(Bound::Pod, pod)])?;
    Ok(TokenRequest::of(&answer).status().token().get().to_owned())
}

#[test]
fn tokens_are_verified() {
    let dir = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let accounts = open(dir.path());
    let ours = accounts.audiences();
    let now = Moment::now().seconds;
    let token = issue(&accounts, json!({})).unwrap();
    let claims = accounts.read(&token, ours, now).unwrap();
    assert_eq!((claims.namespace.as_str(), claims.account.name.as_str()), ("n", "a"));
    assert_eq!((claims.bound[0].0, claims.bound[0].1.uid.as_str()), (Bound::Pod, "v"));
    assert_eq!((&claims.audiences[..], claims.id.len()), (ours, 36));
    // The key is persisted. Another server has its own key, but can be configured to accept this key too.
    assert!(open(dir.path()).read(&token, ours, now).is_some());
    assert!(open(other.path()).read(&token, ours, now).is_none());
    let trusting =
        AccountSettings { public_keys: vec![dir.path().join("service-accounts.key")], ..account_settings() };
    assert!(ServiceAccounts::open(other.path(), &trusting).unwrap().read(&token, ours, now).is_some());
    let elsewhere = issue(&accounts, json!({"audiences": ["others"]})).unwrap();
    assert_eq!(accounts.read(&elsewhere, ours, now), None);
    assert!(accounts.read(&elsewhere, &["more".to_owned(), "others".to_owned()], now).is_some());
    let mut forged = token.clone();
    let index = token.len() - 4;
    forged.replace_range(index..=index, if token.as_bytes()[index] == b'A' { "B" } else { "A" });
    let unsigned =
        format!("{}.{}.", URL_SAFE_NO_PAD.encode("{\"alg\":\"none\"}"), token.split('.').nth(1).unwrap());
    assert!(
        [&forged, &unsigned, "", "a.b.c", "x"]
            .into_iter()
            .all(|token| accounts.read(token, ours, now).is_none())
    );
}

#[test]
fn a_token_ends_with_its_account_or_pod() {
    let dir = tempfile::tempdir().unwrap();
    let accounts = open(dir.path());
    let token = issue(&accounts, json!({})).unwrap();
    let is_valid = |account_uid: &str, pod: Value| {
        let objects = Objects::default();
        objects
            .put("serviceaccounts", json!({"metadata": {"namespace": "n", "name": "a", "uid": account_uid}}));
        objects.put("pods", json!({ "metadata": pod }));
        run(accounts.identify(&objects, &token, accounts.audiences())).unwrap().is_some()
    };
    let ending = |seconds: i64| {
        let due = Moment { seconds: Moment::now().seconds - seconds, nanos: 0 }.text();
        json!({"namespace": "n", "name": "p", "uid": "v", "deletionTimestamp": due})
    };
    assert!(is_valid("u", ending(0)) && !is_valid("u", ending(LEEWAY + 1)) && !is_valid("other", ending(0)));
    assert!(!is_valid("u", json!({"namespace": "n", "name": "p", "uid": "other"})));
}

#[test]
fn long_lifetimes_are_shortened() {
    let dir = tempfile::tempdir().unwrap();
    let settings = AccountSettings { lifetime_max: Duration::from_secs(7200), ..account_settings() };
    let accounts = ServiceAccounts::open(dir.path(), &settings).unwrap();
    let given = [0, 5, 7200, 7201, TIME_MAX, TIME_MAX + 1].map(|asked| accounts.lifetime(asked).ok());
    assert_eq!(given, [Some(TIME), None, Some(7200), Some(7200), Some(7200), None]);
}

#[test]
fn missing_key_files_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    for settings in [
        AccountSettings { signing_key: Some("/none.key".into()), ..account_settings() },
        AccountSettings { public_keys: vec!["/none.key".into()], ..account_settings() },
    ] {
        assert!(
            ServiceAccounts::open(dir.path(), &settings).err().unwrap().to_string().contains("/none.key")
        );
    }
}

#[test]
fn clocks_may_differ_by_a_minute() {
    let dir = tempfile::tempdir().unwrap();
    let accounts = open(dir.path());
    let token = accounts
        .sign(&json!({"iss": "https://issuer", "aud": "https://issuer", "nbf": 1000, "exp": 2000}))
        .unwrap();
    let valid = [939, 940, 2060, 2061].map(|now| accounts.read(&token, accounts.audiences(), now).is_some());
    assert_eq!(valid, [false, true, true, false]);
}

#[test]
fn a_legacy_token_is_valid_while_its_secret_holds_it() {
    let dir = tempfile::tempdir().unwrap();
    let accounts = open(dir.path());
    let signed = |subject: &str| {
        let mut claims = json!({"iss": LEGACY, "sub": format!("system:serviceaccount:{subject}")});
        for (name, value) in [
            ("namespace", "n"),
            ("secret.name", "s"),
            ("service-account.name", "a"),
            ("service-account.uid", "u"),
        ] {
            claims[format!("{LEGACY_CLAIMS}{name}")] = value.into();
        }
        accounts.sign(&claims).unwrap()
    };
    let token = signed("n:a");
    assert_eq!(accounts.read(&token, accounts.audiences(), 0).unwrap().secret.as_deref(), Some("s"));
    assert_eq!(accounts.read(&token, &["others".to_owned()], 0), None);
    assert_eq!(accounts.read(&signed("n:b"), accounts.audiences(), 0), None);
    let secret = |metadata: Value| json!({"metadata": metadata, "data": {"token": STANDARD.encode(&token)}});
    assert!(holds(&secret(json!({})), &token) && !holds(&secret(json!({})), "other"));
    assert!(!holds(&secret(json!({"deletionTimestamp": "2026-01-01T00:00:00Z"})), &token));
    let claims = accounts.read(&token, accounts.audiences(), 0).unwrap();
    // Whether a token is valid, and whether its use is recorded.
    let check = |token: &str, labels: Value| {
        let objects = Objects::default();
        objects.put("secrets", secret(json!({"namespace": "n", "name": "s", "labels": labels})));
        let is_valid = run(accounts.has_secret(&objects, &claims, token)).unwrap();
        (is_valid, !accounts.used.send_replace(BTreeSet::new()).is_empty())
    };
    assert_eq!(check(&token, json!({LAST_USED: "2026-01-01"})), (true, true));
    assert_eq!(check(&token, json!({INVALID_SINCE: "2026-01-01"})), (false, true));
    assert_eq!(check("other", json!({})), (false, false));
}
