//! Reads the expiry times of the certificates that members present.

use std::{io, sync::Arc, time::Duration};

use client::{Endpoint, Settings};
use doctor::{Cause, ETCD, Finding, Holder, Seen};
use rustls_pki_types::ServerName;
use tls::{ClientTls, validity::Validity};
use tokio::{net::TcpStream, task::JoinSet, time::timeout};
use tokio_rustls::TlsConnector;

/// Seconds since 1970.
pub(crate) fn now() -> i64 {
    (backup::clock().0 / 1000).cast_signed()
}

/// Checks the certificates of the members that cannot report on their own.
pub(crate) async fn look(seen: &[Seen], settings: &Settings) -> Vec<Finding> {
    const NEXT: &str = "renew the certificate in its `--cert-file`; the member reads it without a restart";
    let is_mute = |one: &&Seen| match &one.status {
        Ok(report) => ["", ETCD].contains(&report.release.as_str()),
        Err(absence) => matches!(absence.cause, Cause::Rejecting | Cause::Denied),
    };
    let finding =
        |(member, validity)| Some(Holder::Member.finding(validity, now(), NEXT.into())?.located(member));
    ends(&Vec::from_iter(seen.iter().filter(is_mute).cloned()), settings)
        .await
        .into_iter()
        .filter_map(finding)
        .collect()
}

/// Members with the validity of their certificates. Leaves out members without TLS, and those that do
/// not answer.
async fn ends(members: &[Seen], settings: &Settings) -> Vec<(String, Validity)> {
    // Concurrently, because an unreachable machine takes the whole timeout.
    let mut asked = JoinSet::new();
    for (index, one) in members.iter().enumerate() {
        // A member that was never started has no endpoint.
        if let Ok(endpoint) = Endpoint::parse(&one.endpoint, settings.secure) {
            let label = one.label();
            let settings = settings.clone();
            asked.spawn(async move { (index, label, end(&endpoint, &settings).await) });
        }
    }
    let mut ends = asked.join_all().await;
    ends.sort_by_key(|(index, ..)| *index);
    ends.into_iter().filter_map(|(_, label, end)| Some((label, end.ok()??))).collect()
}

/// The validity of a server's certificate; `None` for an endpoint without TLS. The certificate is not
/// verified, because an expired one must be reported too.
///
/// # Errors
/// If the connection fails, or the certificate cannot be parsed.
async fn end(endpoint: &Endpoint, settings: &Settings) -> io::Result<Option<Validity>> {
    if !endpoint.secure || endpoint.socket.is_some() {
        return Ok(None);
    }
    let tls = ClientTls {
        identity: settings.tls.cert.clone().zip(settings.tls.key.clone()),
        skip_verify: true,
        ..ClientTls::default()
    };
    let connector = TlsConnector::from(Arc::new(tls.config().map_err(io::Error::other)?));
    let name = ServerName::try_from(endpoint.host().to_owned()).map_err(io::Error::other)?;
    let shown = async {
        let socket = TcpStream::connect(&endpoint.authority).await?;
        let stream = connector.connect(name, socket).await?;
        let shown = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
        shown
            .and_then(|certificate| Validity::of(certificate))
            .ok_or_else(|| io::Error::other("its certificate cannot be read"))
    };
    let time_limit = settings.dial_timeout.max(Duration::from_millis(1));
    timeout(time_limit, shown).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?.map(Some)
}
