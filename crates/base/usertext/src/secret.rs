//! Keeps secrets out of messages.
//!
//! Where the code expects a secret, it is a [`Secret`], which cannot be printed. One that is given in the wrong place is
//! ordinary text to the code, and errors quote it. So the log, standard error and archives pass through [`scrub`], which
//! knows secrets by their shapes, and by what the process was given.

mod shapes;

use std::{
    borrow::Cow,
    collections::BTreeSet,
    fmt,
    sync::{
        PoisonError, RwLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

pub use self::shapes::is_private_key;

/// What messages have in place of a secret.
pub const LEFT_OUT: &str = "left out";
/// Flags and variables whose names end like this hold a secret.
const SECRET_NAMES: [&str; 9] = [
    "password",
    "secret",
    "secret_key",
    "secret_access_key",
    "session_token",
    "account_key",
    "storage_key",
    "sas_token",
    "jwt_token",
];
/// A shorter password, or one of only letters, may also be a word of a message, where a gap would give it away.
const PASSWORD_BYTES_MIN: usize = 8;
/// Each message is searched for all that was learned.
const LEARNED_MAX: usize = 256;

static LEARNED: RwLock<BTreeSet<String>> = RwLock::new(BTreeSet::new());

/// Whether the messages of this process name keys of the store.
static NAMES_KEYS: AtomicBool = AtomicBool::new(false);

/// A password, a token or a key. It has no `Display`, and its `Debug` shows nothing.
#[derive(Clone, Default)]
pub struct Secret<T = String>(T);

impl<T> Secret<T> {
    /// The value, for the code that uses it.
    pub fn expose(&self) -> &T {
        &self.0
    }
}

impl<T> From<T> for Secret<T> {
    fn from(value: T) -> Secret<T> {
        Secret(value)
    }
}

impl<T> fmt::Debug for Secret<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(LEFT_OUT)
    }
}

/// Remembers the secrets among the arguments and variables of the process that [`scrub`] could not tell by their shapes.
pub fn learn(args: &[String], variables: impl Iterator<Item = (String, String)>) {
    for (before, argument) in args.iter().zip(args.iter().skip(1)) {
        // As curl and etcdctl 2 take it. The error for an unknown flag quotes the whole word.
        if let Some(login) = argument.strip_prefix("-u") {
            learn_value("user", login);
        }
        match argument.split_once('=').filter(|_| argument.starts_with('-')) {
            Some((flag, value)) => learn_value(flag, value),
            None if before.starts_with('-') && !before.contains('=') && !argument.starts_with('-') => {
                learn_value(before, argument);
            }
            None => learn_value("", argument),
        }
    }
    args.iter().for_each(|argument| learn_base64(argument));
    for (name, value) in variables {
        learn_value(&name, &value);
        learn_base64(&value);
    }
}

/// The same for a file of settings, or a file with a key that was given in its place.
pub fn learn_file(bytes: &[u8]) {
    let bytes = crate::encoding::to_utf8(bytes);
    let text = String::from_utf8_lossy(&bytes);
    if NAMES_KEYS.load(Relaxed) {
        learn_base64(&text);
    }
    for line in text.lines() {
        let (name, value) = line.split_once([':', '=']).unwrap_or(("", line));
        let around = [' ', '\t', '"', '\'', ','];
        learn_value(name.trim_matches(around), value.trim_matches(around));
    }
}

/// For a command whose messages name keys of the store, which often contain hashes. From now on, what looks like 32 bytes is
/// hidden only if it was learned, and is not part of `keys`.
pub fn show_keys(keys: &[&str]) {
    NAMES_KEYS.store(true, Relaxed);
    let is_key = |secret: &str| {
        (shapes::may_be_key(secret) || !shapes::base64_keys(secret).is_empty())
            && keys.iter().any(|key| key.contains(secret))
    };
    LEARNED.write().unwrap_or_else(PoisonError::into_inner).retain(|secret| !is_key(secret));
}

fn remember<'a>(secrets: impl Iterator<Item = &'a str>) {
    let mut learned = LEARNED.write().unwrap_or_else(PoisonError::into_inner);
    let room = LEARNED_MAX.saturating_sub(learned.len());
    learned.extend(secrets.take(room).map(str::to_owned));
}

fn learn_base64(text: &str) {
    remember(shapes::base64_keys(text).into_iter().map(|range| &text[range]));
}

fn learn_value(name: &str, value: &str) {
    let name = name.to_ascii_lowercase().replace('-', "_");
    let value = value.trim();
    let password = if name.ends_with("user") {
        value.split_once(':').map(|(_, password)| password)
    } else {
        SECRET_NAMES.iter().any(|end| name.ends_with(end)).then_some(value)
    };
    // Code that takes a URL for a path or a host changes what surrounds the password.
    let in_url = || Some(&value[shapes::url_password(value, value.find("://")? + "://".len())?]);
    let password = password.or_else(in_url).filter(|text| {
        text.len() >= PASSWORD_BYTES_MIN && !text.bytes().all(|byte| byte.is_ascii_alphabetic())
    });
    // Lists and options, such as `jwt,priv-key=FILE`, have several places for a key.
    let options = value.split(',').map(|part| part.split_once('=').map_or(part, |(_, value)| value));
    let keys = [value].into_iter().chain(options).filter(|text| shapes::may_be_key(text));
    remember(password.into_iter().chain(keys));
}

/// Replaces the secrets in a message. JSON stays valid, unless a password is also one of its numbers.
pub fn scrub(text: &str) -> Cow<'_, str> {
    let mut found = shapes::find(text);
    if !NAMES_KEYS.load(Relaxed) {
        found.extend(shapes::base64_keys(text));
    }
    for secret in LEARNED.read().unwrap_or_else(PoisonError::into_inner).iter() {
        found.extend(text.match_indices(secret).map(|(at, _)| at..at + secret.len()));
    }
    if found.is_empty() {
        return Cow::Borrowed(text);
    }
    found.sort_unstable_by_key(|range| range.start);
    let mut scrubbed = String::new();
    let mut copied = 0;
    for range in found {
        if range.start >= copied {
            scrubbed.extend([&text[copied..range.start], LEFT_OUT]);
        }
        copied = copied.max(range.end);
    }
    Cow::Owned(scrubbed + &text[copied..])
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "q83vEjRWeJCrze8SNFZ4kKvN7xI0Vni+q83vEjRW/JA=";

    #[test]
    fn secrets_are_found_by_their_shapes_also_when_they_are_cut() {
        for (text, expected) in [
            ("é \"AGE-SECRET-KEY-1QQPZRY9X8\" é", "é \"AGE-SECRET-KEY-1left out\" é"),
            (
                r#"{"a":"\"-----BEGIN EC PRIVATE KEY-----\nMHcCAQEEIAAAAAAAAAAA\nAb==\n-----END EC PRIVATE KEY-----\""}"#,
                r#"{"a":"\"-----BEGIN EC PRIVATE KEY-----left out-----END EC PRIVATE KEY-----\""}"#,
            ),
            (
                r#""\"-----BEGIN PRIVATE KEY----- MIGHAgEAMBMGByqGSM49\" is wrong""#,
                r#""\"-----BEGIN PRIVATE KEY-----left out\" is wrong""#,
            ),
            ("token eyJhbGciOiJ9.eyJzdWIiOiJ9.c2ln-_ is old", "token left out is old"),
            (
                "s3://id:a/b+c@bucket/x, https://ann:p@ss@h:1",
                "s3://id:left out@bucket/x, https://ann:left out@h:1",
            ),
            (&format!("open certs/{KEY}: no such file"), "open certs/left out: no such file"),
        ] {
            assert_eq!(scrub(text), expected);
            for (at, _) in text.char_indices() {
                let twice = [&text[at..], &text[..at]].concat();
                assert!(scrub(&twice).len() <= twice.len() + 2 * LEFT_OUT.len());
            }
        }
    }

    #[test]
    fn other_text_stays() {
        for text in [
            "a key begins with AGE-SECRET-KEY-1, or with \"-----BEGIN PRIVATE KEY-----\"",
            "https://a:2379,https://b:2379 ann@example https://a:1/x@y unix://a:b https://[::1]:1/@",
            "/var/lib/kubelet/pods/volumes/kubernetes/etcd/members=1",
            &"5f".repeat(32),
        ] {
            assert_eq!(scrub(text), text);
        }
    }

    #[test]
    fn what_the_process_was_given_as_a_secret_is_found_everywhere() {
        let hex = "0a".repeat(32);
        let args =
            ["etcd", "--user", "ann:s3cret-one", "--password=password", "--name", &hex, "--zone=zone-one"];
        learn(
            &args.map(str::to_owned),
            [("AWS_SECRET_ACCESS_KEY".into(), "s3cret-two\r".into())].into_iter(),
        );
        learn_file(b"discovery-password: 's3cret-three'\n");
        assert_eq!(
            scrub(&format!("ann password zone-one s3cret-one,s3cret-two,s3cret-three,{hex}")),
            "ann password zone-one left out,left out,left out,left out"
        );
        let inner = "0b".repeat(32);
        learn(
            &["etcd".into(), "-uann:s3cret-five".into(), format!("--auth-token=jwt,priv-key={inner}")],
            [].into_iter(),
        );
        assert_eq!(scrub(&format!("-uann:s3cret-five priv-key={inner}")), "-uann:left out priv-key=left out");
        learn_file(b"data-dir: http://ann:s3cret-four@host\n");
        assert_eq!(scrub("stat http:/ann:s3cret-four@host"), "stat http:/ann:left out@host");
        assert_eq!(format!("{:?}", Some(Secret::from("x"))), "Some(left out)");
    }
}
