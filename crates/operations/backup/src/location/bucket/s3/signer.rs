//! Signs each attempt of a request, after its checksum is added.

use std::{
    sync::atomic::{AtomicI64, Ordering},
    time::UNIX_EPOCH,
};

use async_trait::async_trait;
use bytes::Bytes;
use crypto::{digest, hmac};
use http::{
    HeaderName, Method, Response, StatusCode,
    header::{AUTHORIZATION, DATE},
};
use object_store::{
    aws::{AwsAuthorizer, AwsCredential},
    client::HttpRequest,
};
use reqwest::Url;

use super::{
    super::{
        address::encode,
        refusal::{Failure, Refusal},
        transport::{Hook, add_checksum, set_header},
    },
    credentials::Credentials,
};
use crate::{Time, location::packing::hexadecimal};

/// See the module.
pub(super) struct Signer {
    credentials: Credentials,
    region: String,
    /// Milliseconds that the server's clock is ahead of the local one. Only set after the server has rejected a request
    /// because of the difference.
    ahead: AtomicI64,
}

impl Signer {
    pub(super) fn new(credentials: Credentials, region: &str) -> Signer {
        Signer { credentials, region: region.to_owned(), ahead: AtomicI64::new(0) }
    }
}

#[async_trait]
impl Hook for Signer {
    async fn prepare(&self, request: &mut HttpRequest) -> Result<(), Failure> {
        let key = self.credentials.get().await?;
        if request.method() == Method::DELETE {
            // The library adds encryption headers when it aborts an upload, but that API call does not take them.
            request.headers_mut().clear();
        }
        add_checksum(request)?;
        AwsAuthorizer::new(&key, "s3", &self.region).try_authorize(request, None)?;
        match self.ahead.load(Ordering::Relaxed) {
            0 => Ok(()),
            ahead => redate(request, &key, &self.region, Time(crate::clock().0.saturating_add_signed(ahead))),
        }
    }

    fn inspect(&self, response: &mut Response<Bytes>) -> Result<(), Failure> {
        if response.status() != StatusCode::FORBIDDEN || Refusal::new(response).code != "RequestTimeTooSkewed"
        {
            return Ok(());
        }
        let date =
            response.headers().get(DATE).and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
        let theirs =
            date.and_then(|date| i64::try_from(date.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok());
        if let Some(theirs) = theirs {
            self.ahead.store(theirs.saturating_sub_unsigned(crate::clock().0), Ordering::Relaxed);
        }
        Ok(())
    }
}

/// Changes the timestamp of a signed request, and signs it again. The library signs only with the local time, and a
/// restore must work on a machine whose clock is wrong.
fn redate(request: &mut HttpRequest, key: &AwsCredential, region: &str, now: Time) -> Result<(), Failure> {
    let time = now.to_string().replace(['-', ':'], "");
    set_header(request, HeaderName::from_static("x-amz-date"), &time)?;
    let url = Url::parse(&request.uri().to_string()).map_err(|error| Failure::Invalid(error.to_string()))?;
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    let value = |name: &str| match request.headers().get(name) {
        Some(value) => {
            String::from_utf8_lossy(value.as_bytes()).split_whitespace().collect::<Vec<_>>().join(" ")
        }
        None => format!("{}{port}", url.host_str().unwrap_or_default()),
    };
    let authorization = value(AUTHORIZATION.as_str());
    let names =
        authorization.split(", ").find_map(|part| part.strip_prefix("SignedHeaders=")).unwrap_or_default();
    let headers: Vec<_> = names.split(';').map(|name| format!("{name}:{}\n", value(name))).collect();
    let mut query: Vec<_> = url.query_pairs().map(|(name, value)| [encode(&name), encode(&value)]).collect();
    query.sort();
    let query: Vec<_> = query.iter().map(|pair| pair.join("=")).collect();
    let canonical = [
        request.method().as_str(),
        url.path(),
        &query.join("&"),
        &headers.concat(),
        names,
        &value("x-amz-content-sha256"),
    ];
    let hash = hexadecimal(digest::digest(&digest::SHA256, canonical.join("\n").as_bytes()).as_ref());
    let scope = format!("{}/{region}/s3/aws4_request", time.get(..8).unwrap_or_default());
    let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{hash}");
    let signature = scope
        .split('/')
        .chain([text.as_str()])
        .fold(format!("AWS4{}", key.secret_key).into_bytes(), |key, part| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec()
        });
    let id = &key.key_id;
    let signature = hexadecimal(&signature);
    let authorization =
        format!("AWS4-HMAC-SHA256 Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}");
    set_header(request, AUTHORIZATION, &authorization)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_time_gives_the_signature_of_the_library() {
        let key =
            AwsCredential { key_id: "id".into(), secret_key: "secret".into(), token: Some("a  b".into()) };
        let request = http::Request::put("http://b.example:9000/a%20b?uploadId=x+%2F&partNumber=1");
        let mut request: HttpRequest = request.body(Bytes::from("part").into()).unwrap();
        add_checksum(&mut request).unwrap();
        AwsAuthorizer::new(&key, "s3", "r").try_authorize(&mut request, None).unwrap();
        let signed = request.headers().clone();
        assert!(signed[AUTHORIZATION].to_str().unwrap().contains("SignedHeaders=content-md5;"));
        let date = signed["x-amz-date"].to_str().unwrap();
        let text =
            format!("{}-{}-{}:{}:{}", &date[..4], &date[4..6], &date[6..11], &date[11..13], &date[13..]);
        let time = Time::parse(&text).unwrap();
        redate(&mut request, &key, "r", time).unwrap();
        assert_eq!(request.headers(), &signed);
        redate(&mut request, &key, "r", Time(time.0 + 1000)).unwrap();
        assert_ne!(request.headers()[AUTHORIZATION], signed[AUTHORIZATION]);
    }
}
