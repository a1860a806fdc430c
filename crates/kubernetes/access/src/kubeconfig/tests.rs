use std::{
    fs,
    net::TcpListener,
    os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink},
    path::PathBuf,
    thread,
    time::SystemTime,
};

use super::*;

const PROD: &str = "\
apiVersion: v1
kind: Config
clusters:
- {name: zeta, cluster: {server: 'https://zeta.example', proxy-url: 'socks5://p:1'}}
- {name: prod, cluster: {server: 'https://prod.example'}}
users:
- {name: admin, user: {token: '0123', exec: {args: ['yes', '1e3', 'ü: x']}}}
contexts:
- {name: prod, context: {cluster: prod, user: admin, namespace: shop}}
current-context: prod
unknown: {kept: [1, true]}
";
/// Nothing listens on these ports.
const STOPPED: [&str; 2] = ["https://127.0.0.1:1", "https://127.0.0.1:2"];

struct Home(tempfile::TempDir);

impl Home {
    fn with(text: impl AsRef<[u8]>) -> Home {
        let home = Home(tempfile::tempdir().unwrap());
        fs::write(home.path(), text).unwrap();
        home
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("config")
    }

    /// `dir` stands for the server's data directory. Those of views of the past begin with "past".
    fn try_write(&self, dir: &str, url: &str, occasion: Occasion) -> Result<Written, CertificateError> {
        let authority = Authority::open(&self.0.path().join(dir)).unwrap();
        write(&self.path(), Server { url, authority: &authority, is_past: dir.starts_with("past") }, occasion)
    }

    fn start(&self, dir: &str, url: &str) -> Written {
        self.try_write(dir, url, Occasion::Start).unwrap()
    }

    fn text(&self) -> String {
        fs::read_to_string(self.path()).unwrap()
    }

    fn config(&self) -> Value {
        yaml::read(self.text().as_bytes()).unwrap()
    }

    fn edit(&self, change: impl FnOnce(&mut Value)) {
        let mut config = self.config();
        change(&mut config);
        fs::write(self.path(), yaml::write(&config)).unwrap();
    }

    fn names(&self, list: &str) -> String {
        items(&self.config(), list).map(|item| item["name"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
    }

    /// Checks that the file begins with all that `text` has.
    fn assert_keeps(&self, text: &str) {
        let mut now = self.config();
        let before = yaml::read(text.as_bytes()).unwrap();
        for list in LISTS {
            now[list].as_array_mut().unwrap().truncate(items(&before, list).count());
        }
        now[CURRENT] = before[CURRENT].clone();
        assert_eq!(now, before);
    }
}

fn running() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    (listener, url)
}

#[test]
fn a_file_of_its_own_has_fixed_names_and_lines() {
    for empty in ["", "\n", "# nothing yet\n---\n"] {
        let home = Home::with(empty);
        // The last server has a new data directory, and follows one that has stopped.
        for (dir, url) in [("a", STOPPED[0]), ("a", STOPPED[1]), ("b", STOPPED[0])] {
            assert!(!home.start(dir, url).is_shared);
            let text = home.text();
            let head = format!(
                "apiVersion: v1\nkind: Config\nclusters:\n- name: mainstay\n  cluster:\n    server: {url}\n"
            );
            assert!(
                text.starts_with(&head) && text.ends_with("    user: admin\ncurrent-context: mainstay\n"),
                "{text}"
            );
        }
    }
}

#[test]
fn entries_of_others_stay_in_any_encoding() {
    let as_json = yaml::read(PROD.as_bytes()).unwrap().to_string();
    let wide: Vec<u8> = [0xfeff].into_iter().chain(PROD.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    let windows = format!("\u{feff}---\n{PROD}...\n").replace('\n', "\r\n");
    for bytes in [PROD.as_bytes(), as_json.as_bytes(), &wide, windows.as_bytes()] {
        let home = Home::with(bytes);
        let expected = Written {
            context: NAME.into(),
            is_current: true,
            displaced: Some("prod".into()),
            is_shared: true,
        };
        assert_eq!(home.start("a", STOPPED[0]), expected);
        home.assert_keeps(PROD);
        assert_eq!(home.names("users"), "admin mainstay");
        assert_eq!(home.text().starts_with('{'), bytes[0] == b'{');
    }
}

#[test]
fn the_own_entry_is_updated_and_a_renewal_leaves_the_current_context() {
    let home = Home::with(PROD);
    home.start("a", STOPPED[0]);
    home.edit(|config| {
        config[CURRENT] = "prod".into();
        config["contexts"][1]["name"] = "dev".into();
        config["contexts"][1]["context"]["namespace"] = "mine".into();
    });
    let before = home.config();
    assert!(!home.try_write("a", STOPPED[0], Occasion::Renewal).unwrap().is_current);
    let renewed = home.config();
    assert_ne!(renewed["users"][1], before["users"][1]);
    assert_eq!((&renewed["contexts"], &renewed[CURRENT]), (&before["contexts"], &before[CURRENT]));
    assert_eq!(home.start("a", STOPPED[1]).context, "dev");
    assert_eq!(home.config()["clusters"][2]["cluster"]["server"], STOPPED[1]);
    home.edit(|config| drop(config["contexts"].as_array_mut().unwrap().pop()));
    // A new data directory at the same address.
    assert_eq!(home.start("b", STOPPED[1]).context, NAME);
    assert_eq!(home.names("clusters"), "zeta prod mainstay");
}

#[test]
fn the_same_names_do_not_make_an_entry_ours() {
    let theirs = PROD.replace("https://prod.example", STOPPED[0]).replace("prod", NAME);
    let home = Home::with(&theirs);
    for _ in 0..2 {
        assert_eq!(home.start("a", STOPPED[0]).context, "mainstay-2");
        home.assert_keeps(&theirs);
    }
    // The file that a server on another machine has written.
    let home = Home::with("");
    home.start("remote", "https://api.example:6443");
    let copied = home.text();
    assert_eq!(home.start("a", STOPPED[0]).context, "mainstay-2");
    home.assert_keeps(&copied);
}

#[test]
fn views_of_the_past_stand_beside_the_cluster() {
    let home = Home::with("");
    let (_live, live) = running();
    let (_view, view) = running();
    home.start("a", &live);
    let own = home.text();
    let first = home.start("past 1", STOPPED[0]);
    assert_eq!((first.context.as_str(), first.is_current), (PAST_NAME, false));
    assert_eq!(home.start("past 2", &view).context, PAST_NAME, "the first has stopped");
    assert_eq!(home.start("past 3", STOPPED[0]).context, "mainstay-past-2");
    home.assert_keeps(&own);
    assert_eq!(home.config()[CURRENT], NAME);

    let home = Home::with("");
    for dir in ["past 1", "past 2"] {
        assert!(!home.start(dir, STOPPED[0]).is_shared);
    }
    let home = Home::with("");
    home.start("a", STOPPED[0]);
    assert!(home.start("past", &view).is_current, "nothing else in the file answers");
    assert_eq!(home.names("clusters"), "mainstay mainstay-past");
}

#[test]
fn servers_that_start_at_once_lose_nothing() {
    let home = Home::with(PROD);
    thread::scope(|scope| {
        for port in 1..=6 {
            let home = &home;
            scope.spawn(move || home.start(&port.to_string(), &format!("https://127.0.0.1:{port}")));
        }
    });
    home.assert_keeps(PROD);
    assert_eq!(
        home.names("contexts"),
        "prod mainstay mainstay-2 mainstay-3 mainstay-4 mainstay-5 mainstay-6"
    );
}

#[test]
fn other_files_are_refused_untouched() {
    let twice = format!("{PROD}{PROD}");
    let second = format!("{PROD}---\n{PROD}");
    for text in [
        "export PATH=/bin\n",
        "name: m1\n",
        "apiVersion: v1\nkind: Pod\n",
        "apiVersion: apps/v1\n",
        "clusters: [",
        "clusters: {a: b}\n",
        "users: [ann]\n",
        "\0\x01",
        &twice,
        &second,
    ] {
        let home = Home::with(text);
        assert!(check(&home.path()).is_err(), "{text}");
        assert!(home.try_write("a", STOPPED[0], Occasion::Start).is_err(), "{text}");
        assert_eq!(home.text(), text);
        assert!(!home.0.path().join("config.lock").exists());
    }
    assert!(check(Home::with("").0.path()).unwrap_err().to_string().contains("not a regular file"));
}

#[test]
fn a_link_and_the_owner_stay_and_the_key_is_secret() {
    let home = Home::with(PROD);
    let real = home.0.path().join("real");
    fs::rename(home.path(), &real).unwrap();
    symlink("real", home.path()).unwrap();
    fs::set_permissions(&real, fs::Permissions::from_mode(0o664)).unwrap();
    // Only root can give the file away.
    let _ = chown(&real, Some(1234), Some(4321));
    let before = fs::metadata(&real).unwrap();
    home.start("a", STOPPED[0]);
    let after = fs::metadata(&real).unwrap();
    assert_eq!((after.uid(), after.gid(), after.mode() & 0o777), (before.uid(), before.gid(), 0o600));
    assert_eq!(home.names("contexts"), "prod mainstay");
    fs::remove_file(&real).unwrap();
    home.start("a", STOPPED[0]);
    assert!(home.path().is_symlink() && real.is_file());
}

#[test]
fn the_lock_of_kubectl_is_respected_until_it_is_old() {
    let home = Home::with("");
    let lock = home.0.path().join("config.lock");
    fs::write(&lock, "").unwrap();
    thread::scope(|scope| {
        let server = scope.spawn(|| home.start("a", STOPPED[0]));
        // Time for a server that ignores the lock to write, and to have its entry overwritten here.
        thread::sleep(Duration::from_millis(300));
        fs::write(home.path(), PROD).unwrap();
        fs::remove_file(&lock).unwrap();
        server.join().unwrap();
    });
    assert_eq!(home.names("contexts"), "prod mainstay");
    fs::File::create(&lock).unwrap().set_modified(SystemTime::now() - Duration::from_secs(3600)).unwrap();
    home.start("a", STOPPED[0]);
    assert!(!lock.exists());
}
