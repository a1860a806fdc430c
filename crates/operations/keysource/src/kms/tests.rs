use std::{
    fs,
    os::unix::net::UnixListener,
    path::Path,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use http::{HeaderMap, Response};

use super::*;

/// `UPDATE_PROTO=1` regenerates the code.
#[test]
fn generated_code_is_current() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let written = tempfile::tempdir().unwrap();
    let descriptors = protox::compile(["kms.proto"], [root.join("proto")]).unwrap();
    prost_build::Config::new().btree_map(["."]).out_dir(written.path()).compile_fds(descriptors).unwrap();
    let new = fs::read_to_string(written.path().join("v2.rs")).unwrap();
    let path = root.join("src/kms/v2.rs");
    if std::env::var_os("UPDATE_PROTO").is_some() {
        fs::write(&path, &new).unwrap();
    }
    assert!(fs::read_to_string(path).unwrap() == new, "v2.rs is not of kms.proto: set UPDATE_PROTO=1");
}

#[test]
fn addresses_are_those_of_kubernetes() {
    let socket = |address| Kms::new(address, Duration::ZERO).map(|kms| kms.socket);
    assert_eq!(socket("unix:///run/kms.sock"), socket("/run/kms.sock"));
    assert_eq!(socket("unix:///@kms"), Ok("\0kms".into()));
    assert!(socket("https://kms.example").is_err() && socket("unix://").is_err());
}

#[test]
fn a_plugin_that_is_gone_or_silent_is_unavailable() {
    let dir = tempfile::tempdir().unwrap();
    let _silent = UnixListener::bind(dir.path().join("silent")).unwrap();
    for (name, reason) in [("gone", "cannot be reached: No such file"), ("silent", "has not answered within")]
    {
        let time = Duration::from_millis(if name == "gone" { 60_000 } else { 50 });
        let kms = Kms::new(dir.path().join(name).to_str().unwrap(), time).unwrap();
        let error = kms.wrap(&[1; 32]).unwrap_err();
        assert!(matches!(&error, WrapError::Unavailable(text) if text.contains(reason)), "{error:?}");
    }
}

/// The state of a plugin whose ciphertext is the plaintext.
#[derive(Default)]
struct Plugin {
    /// The ids of its keys. The last one is current.
    ids: Vec<&'static str>,
    /// How many of the next calls of Decrypt fail.
    failures: usize,
    /// The gRPC status of a failure. With 0, the reply is empty.
    code: u32,
}

impl Plugin {
    fn answer(&mut self, method: &str, request: &[u8]) -> Result<Vec<u8>, u32> {
        let key_id = (*self.ids.last().unwrap()).to_owned();
        match method {
            "Status" => {
                Ok(v2::StatusResponse { version: "v2".into(), healthz: "ok".into(), key_id }.encode_to_vec())
            }
            "Encrypt" => {
                let ciphertext = v2::EncryptRequest::decode(request).unwrap().plaintext;
                Ok(v2::EncryptResponse { ciphertext, key_id, ..Default::default() }.encode_to_vec())
            }
            _ if self.failures > 0 => {
                self.failures -= 1;
                Err(self.code)
            }
            _ => {
                let request = v2::DecryptRequest::decode(request).unwrap();
                let reply = v2::DecryptResponse { plaintext: request.ciphertext };
                self.ids.contains(&request.key_id.as_str()).then(|| reply.encode_to_vec()).ok_or(2)
            }
        }
    }
}

async fn serve(stream: tokio::net::UnixStream, plugin: Arc<Mutex<Plugin>>) {
    let mut connection = h2::server::handshake(stream).await.unwrap();
    let (request, mut respond) = connection.accept().await.unwrap().unwrap();
    tokio::spawn(async move { connection.accept().await.map(drop) });
    let (head, mut body) = request.into_parts();
    let frame = body.data().await.unwrap().unwrap();
    let answer = plugin.lock().unwrap().answer(head.uri.path().rsplit('/').next().unwrap(), &frame[5..]);
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", answer.clone().err().unwrap_or(0).into());
    let message = answer.unwrap_or_default();
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    let mut reply = respond.send_response(Response::new(()), false).unwrap();
    reply.send_data(Bytes::from([&[0][..], &length, &message].concat()), false).unwrap();
    reply.send_trailers(trailers).unwrap();
}

/// Runs `test` with a plugin that has the key "one", and with a data key that it has encrypted.
fn with_plugin(test: impl FnOnce(&Kms, &Mutex<Plugin>, &WrappedKey)) {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("kms");
    let plugin = Arc::new(Mutex::new(Plugin { ids: vec!["one"], ..Plugin::default() }));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    let listener = runtime.block_on(async { tokio::net::UnixListener::bind(&socket).unwrap() });
    let shared = Arc::clone(&plugin);
    runtime.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, Arc::clone(&shared)));
        }
    });
    let (_running, stopped) = tokio::sync::oneshot::channel::<()>();
    thread::spawn(move || runtime.block_on(stopped));
    let kms = Kms::new(socket.to_str().unwrap(), Duration::from_secs(60)).unwrap();
    test(&kms, &plugin, &kms.wrap(&[7; 32]).unwrap());
}

#[test]
fn no_status_of_a_failing_service_is_a_wrong_key() {
    with_plugin(|kms, plugin, wrapped| {
        for ids in [vec!["one"], vec!["one", "two"]] {
            for code in 0..=16 {
                *plugin.lock().unwrap() = Plugin { ids: ids.clone(), failures: usize::MAX, code };
                for error in [kms.unwrap(wrapped).unwrap_err(), kms.wrap(&[1; 32]).unwrap_err()] {
                    assert!(matches!(error, WrapError::Unavailable(_)), "{ids:?}, {code}: {error}");
                }
            }
            plugin.lock().unwrap().failures = 0;
            assert_eq!(kms.unwrap(wrapped), Ok([7; 32]));
        }
    });
}

#[test]
fn an_older_key_is_only_wrong_if_a_working_plugin_keeps_refusing_it() {
    with_plugin(|kms, plugin, wrapped| {
        *plugin.lock().unwrap() = Plugin { ids: vec!["one", "two"], failures: 1, code: 2 };
        assert_eq!(kms.unwrap(wrapped), Ok([7; 32]));
        plugin.lock().unwrap().failures = 3;
        assert_eq!(kms.unwrap_retrying(wrapped, &[Duration::ZERO; 3]), Ok([7; 32]));

        plugin.lock().unwrap().ids = vec!["two"];
        let error = kms.unwrap_retrying(wrapped, &[Duration::ZERO; 3]).unwrap_err();
        let ids = r#"It has the key "two", and the data keys are encrypted with "one""#;
        assert!(matches!(&error, WrapError::WrongKey(text) if text.ends_with(ids)), "{error:?}");
    });
}
