//! The settings for S3 and S3-compatible servers, from the variables and files that AWS's tools read.

mod credentials;
mod profile;
mod signer;

use std::{path::PathBuf, sync::Arc};

use base64::{Engine, engine::general_purpose::STANDARD};
use object_store::{
    StaticCredentialProvider,
    aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential},
};

use self::{credentials::Credentials, profile::Profile, signer::Signer};
use super::{
    address::Endpoint,
    objects::Service,
    transport::{Network, Transport, no_retries},
    variables::Variables,
};
use crate::Access;

/// The default region.
const REGION: &str = "us-east-1";
/// Length of a customer-provided encryption key (SSE-C).
const CUSTOMER_KEY_BYTES: usize = 32;

pub(super) fn service(bucket: &str, variables: &Variables, access: Access) -> Result<Service, String> {
    let profile = Profile::read(variables)?;
    let region = profile.setting(&["AWS_REGION", "AWS_DEFAULT_REGION"], "region")?.unwrap_or(REGION);
    if region.contains(|c: char| !c.is_ascii_graphic() || "/,".contains(c)) {
        return Err(format!("{region:?} is not a region: AWS_REGION is a name such as eu-central-1"));
    }
    let endpoint = profile.endpoint("s3", region)?;
    let url = bucket_url(&profile, &endpoint, bucket)?;
    let ca = profile.setting(&["AWS_CA_BUNDLE"], "ca_bundle")?.map(PathBuf::from);
    let network = Network::new(variables)?.trusting(ca, "AWS_CA_BUNDLE");
    let credentials = Credentials::new(&profile, region, &network, access)?;
    let transport = Transport::new(network, Signer::new(credentials, region));
    let unused = AwsCredential { key_id: String::new(), secret_key: String::new(), token: None };
    let builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        // With this style, the library treats the endpoint as the URL of the bucket.
        .with_virtual_hosted_style_request(true)
        .with_endpoint(&url)
        .with_skip_signature(true)
        .with_credentials(Arc::new(StaticCredentialProvider::new(unused)))
        .with_retry(no_retries())
        .with_http_connector(transport.clone());
    let client = encryption(builder, variables)?.build().map_err(|error| error.to_string())?;
    Ok(Service {
        client: Box::new(client),
        transport,
        url: url.parse().map_err(|error| format!("{url}: {error}"))?,
        server: Some(endpoint.authority).filter(|host| !host.contains(".amazonaws.com")),
    })
}

/// The URL of a bucket, in path style or virtual-hosted style.
fn bucket_url(profile: &Profile, endpoint: &Endpoint, bucket: &str) -> Result<String, String> {
    let is_virtual = match profile.setting(&["AWS_S3_ADDRESSING_STYLE"], "s3.addressing_style")? {
        None | Some("auto" | "path") => false,
        Some("virtual") => true,
        Some(other) => {
            return Err(format!("the addressing style {other:?} is unknown: use path or virtual"));
        }
    };
    let is_label = |label: &str| {
        !label.is_empty() && label.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
    };
    // The bucket goes in the path if it cannot be a subdomain: an IP address has no subdomains, and the names of some
    // old buckets are not valid in DNS.
    if !is_virtual || endpoint.is_address || !bucket.split('.').all(is_label) {
        return Ok(format!("{}/{bucket}", endpoint.url()));
    }
    let Endpoint { scheme, authority, path, .. } = endpoint;
    Endpoint::parse(&format!("{scheme}://{bucket}.{authority}{path}")).map(|bucket| bucket.url())
}

/// Adds the settings of server-side encryption. A configured key selects the matching encryption type, so that the key
/// is never ignored.
fn encryption(builder: AmazonS3Builder, variables: &Variables) -> Result<AmazonS3Builder, String> {
    const KIND: &str = "AWS_SERVER_SIDE_ENCRYPTION";
    let kms_key = variables.first(&["AWS_SSE_KMS_KEY_ID"])?;
    let customer_key = variables.first(&["AWS_SSE_CUSTOMER_KEY_BASE64"])?;
    let kind = match (variables.first(&[KIND])?, kms_key, customer_key) {
        (None, None, None) => return Ok(builder),
        (None | Some("sse-c"), None, Some(key)) => {
            if !STANDARD.decode(key).is_ok_and(|key| key.len() == CUSTOMER_KEY_BYTES) {
                return Err(format!(
                    "AWS_SSE_CUSTOMER_KEY_BASE64 must be {CUSTOMER_KEY_BYTES} bytes in base64"
                ));
            }
            return Ok(builder.with_ssec_encryption(key));
        }
        (None, Some(_), None) => "aws:kms",
        (Some(kind @ "AES256"), None, None) | (Some(kind @ ("aws:kms" | "aws:kms:dsse")), _, None) => kind,
        _ => {
            return Err(format!(
                "{KIND} must be AES256 without a key, aws:kms or aws:kms:dsse with or without AWS_SSE_KMS_KEY_ID, or sse-c with \
                 AWS_SSE_CUSTOMER_KEY_BASE64"
            ));
        }
    };
    let builder = kms_key.into_iter().fold(builder, AmazonS3Builder::with_sse_kms_encryption);
    let key: AmazonS3ConfigKey = KIND.to_ascii_lowercase().parse().map_err(|error| format!("{error}"))?;
    Ok(builder.with_config(key, kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_are_where_variables_say() {
        let style = ("AWS_S3_ADDRESSING_STYLE", "virtual");
        for (bucket, variables, url) in [
            ("b", &[][..], "https://s3.us-east-1.amazonaws.com/b"),
            ("b", &[("AWS_REGION", "cn-north-1\n")], "https://s3.cn-north-1.amazonaws.com.cn/b"),
            ("b", &[("AWS_ENDPOINT_URL", "http://127.0.0.1:9000/s3/")], "http://127.0.0.1:9000/s3/b"),
            ("b", &[style], "https://b.s3.us-east-1.amazonaws.com/"),
            ("Old_b", &[style], "https://s3.us-east-1.amazonaws.com/Old_b"),
            (
                "b",
                &[style, ("AWS_ENDPOINT_URL", "http://store.example:9000")],
                "http://b.store.example:9000/",
            ),
            ("b", &[style, ("AWS_ENDPOINT_URL", "http://127.0.0.1:9000")], "http://127.0.0.1:9000/b"),
        ] {
            let service = service(bucket, &Variables::of(variables), Access::default()).unwrap();
            assert_eq!(service.url.as_str(), url);
        }
    }
}
