//! A local webhook server whose responses the test defines.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use rustls::{ServerConfig, ServerConnection, StreamOwned, pki_types::PrivateKeyDer};
use serde_json::Value;

/// The server runs until the test ends.
pub(crate) struct Webhook {
    url: String,
    ca: String,
    /// The requests: path and content.
    pub(crate) asked: mpsc::Receiver<(String, Value)>,
}

impl Webhook {
    pub(crate) fn start(answer: impl Fn(&str, &Value) -> Value + Send + Sync + 'static) -> Webhook {
        let (config, ca) = self_signed();
        let config = Arc::new(config);
        let answer = Arc::new(answer);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        let (sender, asked) = mpsc::channel();
        thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let config = Arc::clone(&config);
                let answer = Arc::clone(&answer);
                let sender = sender.clone();
                // The API server closes the connection if a response is too slow.
                thread::spawn(move || drop(serve(stream, config, &*answer, &sender)));
            }
        });
        Webhook { url, ca, asked }
    }

    /// The `clientConfig` for a path.
    pub(crate) fn config(&self, path: &str) -> Value {
        serde_json::json!({"url": format!("{}{path}", self.url), "caBundle": STANDARD.encode(&self.ca)})
    }
}

/// The TLS configuration of a server on loopback, and its certificate in PEM.
pub(crate) fn self_signed() -> (ServerConfig, String) {
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned(), "127.0.0.1".to_owned()]).unwrap();
    let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(tls::provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.der().clone()], key)
        .unwrap();
    (config, own.cert.pem())
}

fn serve(
    stream: TcpStream,
    config: Arc<ServerConfig>,
    answer: &(impl Fn(&str, &Value) -> Value + ?Sized),
    sender: &mpsc::Sender<(String, Value)>,
) -> std::io::Result<()> {
    stream.set_read_timeout(Some(Duration::from_secs(20)))?;
    let connection = ServerConnection::new(config).map_err(std::io::Error::other)?;
    let mut stream = BufReader::new(StreamOwned::new(connection, stream));
    let mut first = String::new();
    stream.read_line(&mut first)?;
    let mut size = 0;
    loop {
        let mut line = String::new();
        stream.read_line(&mut line)?;
        let line = line.trim().to_ascii_lowercase();
        if let Some(value) = line.strip_prefix("content-length:") {
            size = value.trim().parse().map_err(std::io::Error::other)?;
        }
        if line.is_empty() {
            break;
        }
    }
    let mut body = vec![0; size];
    stream.read_exact(&mut body)?;
    let question: Value = serde_json::from_slice(&body)?;
    let path = first.split([' ', '?']).nth(1).unwrap_or_default();
    let _ = sender.send((path.to_owned(), question.clone()));
    let body = answer(path, &question).to_string();
    let stream = stream.get_mut();
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )?;
    stream.flush()
}
