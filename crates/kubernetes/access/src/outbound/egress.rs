//! Chooses routes: reads `--egress-selector-config-file`, and `HTTPS_PROXY`.

use std::path::Path;

use dial::NoProxy;
use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use kube_json::Value;
use kube_model::{
    object::{list, text},
    yaml,
};

use super::{
    client::Socket,
    route::{Route, Tls},
    trust::Trust,
};
use crate::files::{self, FileError, check_fields};

const KIND: &str = "EgressSelectorConfiguration";

/// The routes of a server.
#[derive(Clone, Debug, Default)]
pub struct Egress {
    /// To kubelets, pods and services.
    pub cluster: Route,
    /// To the webhooks that have a URL.
    pub control_plane: Route,
    /// The proxy of the environment.
    proxy: Route,
    no_proxy: NoProxy,
}

impl Egress {
    /// # Errors
    /// Names the field that is wrong.
    pub fn read(path: &Path) -> Result<Egress, FileError> {
        let config = yaml::read(files::text(path)?.as_bytes());
        config.and_then(|config| parse(&config)).map_err(|why| FileError::new(path, why))
    }

    /// Takes the values of `HTTPS_PROXY` and `NO_PROXY`.
    ///
    /// # Errors
    /// When the proxy is of an unknown kind.
    pub fn set_proxy(&mut self, proxy: &str, exceptions: &str) -> Result<(), String> {
        self.proxy = proxy_of(proxy).map_err(|why| format!("HTTPS_PROXY {why}"))?;
        self.no_proxy = NoProxy::parse(exceptions);
        Ok(())
    }

    /// The route to a server whose URL begins with `https://`: the proxy of the environment, unless `route` is a proxy too.
    pub(crate) fn or_proxy(&self, route: &Route, to: &Socket) -> Route {
        let is_proxied = route.is_direct() && !self.no_proxy.covers(&to.host, to.port);
        if is_proxied { self.proxy.clone() } else { route.clone() }
    }
}

fn proxy_of(variable: &str) -> Result<Route, String> {
    const SOCKS_PORT: u16 = 1080;
    if variable.trim().is_empty() {
        return Ok(Route::Direct);
    }
    // The value may contain a password, so the error leaves it out.
    let wrong = "must be a URL that begins with http://, https:// or socks5://";
    let any_host = Uri::from_static("https://example.com");
    let parsed = Matcher::builder().https(variable.trim()).build_lossy().intercept(&any_host).ok_or(wrong)?;
    let url = parsed.uri();
    if let (Some("socks5" | "socks5h"), Some(host)) = (url.scheme_str(), url.host()) {
        let proxy = Socket {
            host: host.trim_matches(['[', ']']).to_owned(),
            port: url.port_u16().unwrap_or(SOCKS_PORT),
        };
        let login = parsed.raw_auth().map(|(user, password)| (user.to_owned(), password.to_owned()));
        return Ok(Route::Socks { proxy, login });
    }
    let (proxy, is_secure) = socket_of(url).ok_or(wrong)?;
    let config = is_secure.then(|| Trust::Pem(&[]).config(None)).transpose()?;
    let tls = config.map(|config| Tls { config, name: proxy.host.clone() });
    Ok(Route::ConnectTcp { proxy, tls, login: parsed.basic_auth().cloned() })
}

/// The address in a URL, and whether it begins with `https://`. `None` unless it is one of HTTP.
pub(super) fn socket_of(url: &Uri) -> Option<(Socket, bool)> {
    let is_secure = match url.scheme_str()? {
        "https" => true,
        "http" => false,
        _ => return None,
    };
    let host = url.host()?.trim_matches(['[', ']']).to_owned();
    Some((Socket { host, port: url.port_u16().unwrap_or(if is_secure { 443 } else { 80 }) }, is_secure))
}

fn parse(config: &Value) -> Result<Egress, String> {
    let version = text(config, "apiVersion").split_once('/');
    let is_known =
        matches!(version, Some(("apiserver.k8s.io" | "apiserver.config.k8s.io", "v1alpha1" | "v1beta1")));
    if text(config, "kind") != KIND || !is_known {
        return Err(format!("it is not an {KIND} (apiserver.k8s.io/v1beta1)"));
    }
    check_fields(config, &["kind", "apiVersion", "egressSelections"])?;
    if !config["egressSelections"].is_array() && !config["egressSelections"].is_null() {
        return Err("egressSelections must be a list".to_owned());
    }
    let mut egress = Egress::default();
    let mut names = Vec::new();
    for (index, selection) in list(config, "egressSelections").iter().enumerate() {
        let wrong = |why: String| format!("egressSelections[{index}]: {why}");
        check_fields(selection, &["name", "connection"]).map_err(wrong)?;
        let route = route(&selection["connection"]).map_err(|why| wrong(format!("connection: {why}")))?;
        let name = text(selection, "name").to_lowercase().replace("master", "controlplane");
        match name.as_str() {
            _ if names.contains(&name) => return Err(wrong(format!("the name {name:?} occurs twice"))),
            "cluster" => egress.cluster = route,
            "controlplane" => egress.control_plane = route,
            "etcd" if route.is_direct() => {}
            "etcd" => return Err(wrong("the store cannot be reached through a proxy: use Direct".into())),
            _ => return Err(wrong(format!("the name must be cluster, controlplane or etcd, not {name:?}"))),
        }
        names.push(name);
    }
    Ok(egress)
}

fn route(connection: &Value) -> Result<Route, String> {
    check_fields(connection, &["proxyProtocol", "transport"])?;
    let transport = &connection["transport"];
    if !transport.is_null() {
        check_fields(transport, &["tcp", "uds"])?;
    }
    let unix_socket = || {
        check_fields(&transport["uds"], &["udsName"])?;
        let path = text(&transport["uds"], "udsName");
        if path.is_empty() { Err("transport.uds needs udsName".to_owned()) } else { Ok(path.into()) }
    };
    match (text(connection, "proxyProtocol"), !transport["tcp"].is_null(), !transport["uds"].is_null()) {
        ("Direct", ..) if transport.is_null() => Ok(Route::Direct),
        ("Direct", ..) => Err("Direct takes no transport".into()),
        ("GRPC", _, true) => Ok(Route::Konnectivity(unix_socket()?)),
        ("GRPC", _, false) => Err("GRPC needs transport.uds".into()),
        ("HTTPConnect", false, true) => Ok(Route::ConnectUnix(unix_socket()?)),
        ("HTTPConnect", true, false) => {
            tcp_proxy(&transport["tcp"]).map_err(|why| format!("transport.tcp: {why}"))
        }
        ("HTTPConnect", ..) => Err("HTTPConnect needs either transport.tcp or transport.uds".into()),
        (other, ..) => Err(format!("proxyProtocol must be Direct, HTTPConnect or GRPC, not {other:?}")),
    }
}

fn tcp_proxy(tcp: &Value) -> Result<Route, String> {
    check_fields(tcp, &["url", "tlsConfig"])?;
    let url = text(tcp, "url").parse().ok();
    let (proxy, is_secure) =
        url.as_ref().and_then(socket_of).ok_or("url must begin with http:// or https://")?;
    let files = &tcp["tlsConfig"];
    if is_secure == files.is_null() {
        return Err("tlsConfig is needed with https://, and only then".into());
    }
    if !is_secure {
        return Ok(Route::ConnectTcp { proxy, tls: None, login: None });
    }
    check_fields(files, &["caBundle", "clientCert", "clientKey", "tlsServerName"])?;
    let certificate = text(files, "clientCert");
    let key = text(files, "clientKey");
    if certificate.is_empty() || key.is_empty() {
        return Err("tlsConfig needs clientCert and clientKey".into());
    }
    let authorities = match text(files, "caBundle") {
        "" => String::new(),
        // The newline keeps an empty file from meaning the system's CAs.
        path => files::text(path.as_ref()).map_err(|error| error.to_string())? + "\n",
    };
    let config = Trust::Pem(authorities.as_bytes()).config(Some(&(certificate.into(), key.into())))?;
    let name =
        Some(text(files, "tlsServerName")).filter(|name| !name.is_empty()).unwrap_or(&proxy.host).to_owned();
    Ok(Route::ConnectTcp { proxy, tls: Some(Tls { config, name }), login: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(selections: &str) -> Result<Egress, String> {
        let file = format!(
            "{{kind: {KIND}, apiVersion: apiserver.k8s.io/v1beta1, egressSelections: [{selections}]}}"
        );
        parse(&yaml::read(file.as_bytes())?)
    }

    #[test]
    fn a_mistake_in_the_file_never_means_a_direct_connection() {
        let unix = "connection: {proxyProtocol: GRPC, transport: {uds: {udsName: /s}}}";
        let egress = parsed(&format!(
            "{{name: Cluster, {unix}}}, {{name: etcd, connection: {{proxyProtocol: Direct}}}}"
        ))
        .unwrap();
        assert!(matches!(egress.cluster, Route::Konnectivity(_)) && egress.control_plane.is_direct());
        let connection = |fields: &str| format!("{{name: cluster, connection: {{{fields}}}}}");
        for (selections, part) in [
            (format!("{{name: clustre, {unix}}}"), "the name must be"),
            (format!("{{name: etcd, {unix}}}"), "cannot be reached through a proxy"),
            (format!("{{name: master, {unix}}}, {{name: controlplane, {unix}}}"), "twice"),
            ("{name: cluster}".to_owned(), "a map"),
            (connection("transport: {uds: {udsName: /s}}"), "proxyProtocol must be"),
            (connection("proxyProtocol: Direct, transport: {uds: {udsName: /s}}"), "no transport"),
            (connection("proxyProtocol: GRPC, transport: {tcp: {url: 'http://a'}}"), "needs transport.uds"),
            (connection("proxyProtocol: GRPC, transport: {uds: {name: /s}}"), "unknown field"),
            (connection("proxyProtocol: HTTPConnect, transport: {tcp: {url: 'a:1'}}"), "must begin with"),
            (
                connection("proxyProtocol: HTTPConnect, transport: {tcp: {url: 'https://a'}}"),
                "tlsConfig is needed",
            ),
        ] {
            assert!(parsed(&selections).is_err_and(|why| why.contains(part)), "{selections}");
        }
    }

    /// The bytes are those of RFC 1928 and RFC 1929.
    #[tokio::test]
    async fn a_socks_proxy_gets_the_login_and_the_unresolved_name() {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let route = proxy_of(&format!("socks5://me:pw@{}", listener.local_addr().unwrap())).unwrap();
        let proxy = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let exchanges: [(&[u8], &[u8]); 3] = [
                (b"\x05\x01\x02", b"\x05\x02"),
                (b"\x01\x02me\x02pw", b"\x01\0"),
                (b"\x05\x01\0\x03\x06a.test\x01\xbb", b"\x05\0\0\x01\0\0\0\0\0\0"),
            ];
            for (expected, answer) in exchanges {
                let mut received = vec![0; expected.len()];
                stream.read_exact(&mut received).await.unwrap();
                assert_eq!(received, expected);
                stream.write_all(answer).await.unwrap();
            }
            stream.read_u8().await.unwrap()
        };
        let client = async {
            let to = Socket { host: "a.test".to_owned(), port: 443 };
            route
                .connect(&to, None, std::time::Duration::from_secs(30))
                .await
                .unwrap()
                .write_u8(7)
                .await
                .unwrap();
        };
        assert_eq!(tokio::join!(proxy, client).0, 7);
    }

    #[test]
    fn the_proxy_of_the_environment_has_exceptions() {
        let mut egress = Egress::default();
        assert!(egress.set_proxy("ftp://user:secret@proxy", "").is_err_and(|why| !why.contains("secret")));
        egress.set_proxy("proxy.test:3128", ".inside.test, 192.0.2.0/24").unwrap();
        for (host, is_direct) in [
            ("issuer.test", false),
            ("2001:db8::1", false),
            ("a.inside.test", true),
            ("192.0.2.7", true),
            ("localhost", true),
            ("::1", true),
        ] {
            assert_eq!(
                egress.or_proxy(&Route::Direct, &Socket { host: host.to_owned(), port: 443 }).is_direct(),
                is_direct,
                "{host}"
            );
        }
    }
}
