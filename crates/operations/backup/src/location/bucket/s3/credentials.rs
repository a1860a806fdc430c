//! Finds the access key for a request: in variables, in files, or from a role.

use std::{net::IpAddr, path::PathBuf, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use http::{
    Response,
    header::{AUTHORIZATION, CONTENT_TYPE},
};
use object_store::{
    aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider},
    client::HttpRequest,
};
use reqwest::Url;

use super::{
    super::{
        address::{Endpoint, address, encode, is_loopback},
        refusal::Failure,
        transport::{Hook, Network, Transport, no_retries, set_header},
        variables::{Variables, one_line, read_text, trim},
    },
    profile::Profile,
};
use crate::Access;

/// The names of a key's parts in files. The variables have the same names in upper case.
const PARTS: [&str; 3] = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];
/// Profile settings that select unsupported credential sources.
const UNSUPPORTED: [&str; 5] =
    ["source_profile", "credential_source", "credential_process", "sso_session", "sso_start_url"];
/// The addresses at which ECS and EKS serve the credentials of containers.
const CONTAINER_AGENTS: [&str; 3] = ["169.254.170.2", "169.254.170.23", "fd00:ec2::23"];

/// See the module.
pub(super) struct Credentials {
    variables: Variables,
    in_variables: Option<Arc<AwsCredential>>,
    role: Option<Role>,
}

/// A source of temporary keys. It caches each key until shortly before it expires.
struct Role {
    /// The source, for messages.
    name: &'static str,
    provider: AwsCredentialProvider,
}

impl Credentials {
    pub(super) fn new(
        profile: &Profile,
        region: &str,
        network: &Network,
        access: Access,
    ) -> Result<Credentials, String> {
        let variables = profile.variables.clone();
        let in_variables = key(|name| variables.first(&[&name.to_ascii_uppercase()]))?;
        let role = match Role::find(profile, region, network, access) {
            _ if in_variables.is_some() => None,
            // Errors in the role settings are ignored if the profile has its own access key.
            Err(_) if in_files(profile).is_ok_and(|key| key.is_some()) => None,
            found => found?,
        };
        Ok(Credentials { variables, in_variables, role })
    }

    /// The current access key. Files are read each time, because some programs renew them.
    pub(super) async fn get(&self) -> Result<Arc<AwsCredential>, Failure> {
        if let Some(key) = &self.in_variables {
            return Ok(Arc::clone(key));
        }
        let profile = Profile::read(&self.variables).map_err(Failure::Unauthorized)?;
        if let Some(key) = in_files(&profile).map_err(Failure::Unauthorized)? {
            return Ok(key);
        }
        let Some(Role { name, provider }) = &self.role else {
            return Err(Failure::Unauthorized(format!(
                "there is no key for it: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them to ~/.aws/credentials \
                 for the profile {:?}. The role of the instance is used only with --instance-credentials, or \
                 --backup-instance-credentials on a member",
                profile.name
            )));
        };
        let key = provider.get_credential().await.map_err(|error| Failure::of_credentials(name, error))?;
        for part in [&key.key_id].into_iter().chain(&key.token) {
            one_line(&format!("the key from {name}"), part).map_err(Failure::Unauthorized)?;
        }
        Ok(key)
    }
}

/// The key whose parts `read` returns; `None` unless it has an id and a secret.
fn key<'a>(
    read: impl Fn(&str) -> Result<Option<&'a str>, String>,
) -> Result<Option<Arc<AwsCredential>>, String> {
    let [id, secret, token] = PARTS.map(|name| read(name).map(|value| value.map(str::to_owned)));
    let token = token?;
    Ok(id?.zip(secret?).map(|(key_id, secret_key)| Arc::new(AwsCredential { key_id, secret_key, token })))
}

fn in_files(profile: &Profile) -> Result<Option<Arc<AwsCredential>>, String> {
    for section in &profile.sections {
        if let Some(key) = key(|name| section.get(name).map(|value| one_line(name, value)).transpose())? {
            return Ok(Some(key));
        }
    }
    // Falling back to the container's or instance's role would use a different identity than the profile specifies.
    match UNSUPPORTED.iter().find(|name| profile.sections.iter().any(|section| section.contains_key(**name)))
    {
        Some(name) => Err(format!(
            "the profile {:?} gets its key through {name}, which is not supported: set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and \
             AWS_SESSION_TOKEN, or write them to ~/.aws/credentials",
            profile.name
        )),
        None => Ok(None),
    }
}

impl Role {
    /// The first role that is available: that of a web identity, of the container, or of the instance.
    fn find(
        profile: &Profile,
        region: &str,
        network: &Network,
        access: Access,
    ) -> Result<Option<Role>, String> {
        let variables = &profile.variables;
        let builder = AmazonS3Builder::new();
        if let Some(file) = profile.setting(&["AWS_WEB_IDENTITY_TOKEN_FILE"], "web_identity_token_file")? {
            let role = profile.setting(&["AWS_ROLE_ARN"], "role_arn")?;
            let session = profile.setting(&["AWS_ROLE_SESSION_NAME"], "role_session_name")?;
            let builder = builder
                .with_config(Key::WebIdentityTokenFile, file)
                .with_config(
                    Key::RoleArn,
                    role.ok_or("AWS_WEB_IDENTITY_TOKEN_FILE needs the role in AWS_ROLE_ARN")?,
                )
                .with_config(Key::RoleSessionName, session.unwrap_or("mainstay-backup"))
                .with_config(Key::StsEndpoint, profile.endpoint("sts", region)?.url());
            return Role::new("the web identity", builder, Transport::new(network.clone(), TokenService));
        }
        if let Some(url) = container_url(variables)? {
            let agent = ContainerAgent {
                token_file: variables.first(&["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"])?.map(PathBuf::from),
                token: variables.first(&["AWS_CONTAINER_AUTHORIZATION_TOKEN"])?.map(str::to_owned),
            };
            // Without a token file, the library would query the instance's metadata service. The hook sets the actual
            // token, which need not come from a file.
            let builder = builder
                .with_config(Key::ContainerCredentialsFullUri, url)
                .with_config(Key::ContainerAuthorizationTokenFile, "/dev/null");
            return Role::new("the container's agent", builder, Transport::new(Network::local(), agent));
        }
        if !access.instance_credentials {
            return Ok(None);
        }
        let endpoint =
            profile.setting(&["AWS_EC2_METADATA_SERVICE_ENDPOINT"], "ec2_metadata_service_endpoint")?;
        let endpoint = endpoint.map(Endpoint::parse).transpose()?;
        let builder =
            endpoint.iter().map(Endpoint::url).fold(builder, AmazonS3Builder::with_metadata_endpoint);
        Role::new(
            "the instance's metadata service",
            builder,
            Transport::new(Network::local(), MetadataService),
        )
    }

    /// The library only creates credential providers as part of a client.
    fn new(
        name: &'static str,
        builder: AmazonS3Builder,
        transport: Transport,
    ) -> Result<Option<Role>, String> {
        let client = builder
            .with_bucket_name("unused")
            .with_retry(no_retries())
            .with_http_connector(transport)
            .build();
        Ok(Some(Role {
            name,
            provider: Arc::clone(client.map_err(|error| error.to_string())?.credentials()),
        }))
    }
}

/// The URL at which the container gets its credentials, if it has one.
fn container_url(variables: &Variables) -> Result<Option<String>, String> {
    const RELATIVE: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
    const FULL: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
    let (name, text) = match (variables.first(&[RELATIVE])?, variables.first(&[FULL])?) {
        (Some(path), _) => {
            (RELATIVE, format!("http://{}/{}", CONTAINER_AGENTS[0], path.trim_start_matches('/')))
        }
        (None, Some(url)) => (FULL, url.to_owned()),
        (None, None) => return Ok(None),
    };
    let url = Url::parse(&text).ok().filter(|url| url.as_str().parse::<http::Uri>().is_ok());
    let url = url.ok_or_else(|| format!("{name} is not a URL"))?;
    let host = url.host_str().unwrap_or_default();
    let is_agent = address(host)
        .is_some_and(|host| CONTAINER_AGENTS.iter().any(|agent| agent.parse::<IpAddr>() == Ok(host)));
    if url.scheme() == "https" || (url.scheme() == "http" && (is_agent || is_loopback(host))) {
        return Ok(Some(url.into()));
    }
    Err(format!("{name} must begin with https://, or point to this machine or to the ECS or EKS agent"))
}

/// AWS's service that exchanges a web identity for a key.
struct TokenService;

#[async_trait]
impl Hook for TokenService {
    /// Moves the parameters into the body, so that no log shows the token, and strips the token's trailing newline.
    async fn prepare(&self, request: &mut HttpRequest) -> Result<(), Failure> {
        let mut url =
            Url::parse(&request.uri().to_string()).map_err(|error| Failure::Invalid(error.to_string()))?;
        let form: Vec<_> =
            url.query_pairs().map(|(name, value)| format!("{name}={}", encode(trim(&value)))).collect();
        url.set_query(None);
        *request.uri_mut() = url.as_str().parse().map_err(|error| Failure::Invalid(format!("{error}")))?;
        *request.body_mut() = form.join("&").into();
        set_header(request, CONTENT_TYPE, "application/x-www-form-urlencoded")
    }
}

/// The service that gives a container its credentials.
struct ContainerAgent {
    token_file: Option<PathBuf>,
    token: Option<String>,
}

#[async_trait]
impl Hook for ContainerAgent {
    async fn prepare(&self, request: &mut HttpRequest) -> Result<(), Failure> {
        request.headers_mut().remove(AUTHORIZATION);
        let renewed = self.token_file.as_deref().map(read_text).transpose();
        let renewed = renewed.map_err(|error| Failure::Unauthorized(error.to_string()))?;
        match renewed.as_ref().or(self.token.as_ref()) {
            Some(token) => set_header(request, AUTHORIZATION, trim(token)),
            None => Ok(()),
        }
    }
}

/// The metadata service of an EC2 instance.
struct MetadataService;

impl Hook for MetadataService {
    /// The library puts the returned token and role name into its next requests, and panics if they are invalid.
    /// Outside EC2, any server may answer at the metadata address.
    fn inspect(&self, response: &mut Response<Bytes>) -> Result<(), Failure> {
        let body = response.body().slice_ref(response.body().trim_ascii());
        let is_word = body.len() <= 4096
            && body.iter().all(|byte| byte.is_ascii_alphanumeric() || b"+=,.@_-/".contains(byte));
        let is_key = || {
            serde_json::from_slice::<serde_json::Value>(&body)
                .is_ok_and(|key| key.get("AccessKeyId").is_some())
        };
        if response.status().is_success() && !is_word && !is_key() {
            return Err(Failure::Invalid("the response is not from EC2".to_owned()));
        }
        *response.body_mut() = body;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::profile::tests::profile, *};

    #[test]
    fn keys_come_from_the_credentials_file_then_the_config_file() {
        let credentials = "\u{feff}[default]\r\n  aws_access_key_id = one\r\n  aws_secret_access_key=x=\r\n";
        let config = "[default]\naws_session_token = other\n[profile sso]\nsso_session = s\n\
                      [profile  two]\naws_access_key_id=two\naws_secret_access_key=y\naws_session_token=z\n";
        let key = |name| in_files(&profile(credentials, config, &[("AWS_PROFILE", name)]).unwrap());
        let one = key("default").unwrap().unwrap();
        let two = key("two").unwrap().unwrap();
        assert_eq!((&*one.key_id, &*one.secret_key, one.token.as_deref()), ("one", "x=", None));
        assert_eq!((&*two.key_id, two.token.as_deref()), ("two", Some("z")));
        assert!(key("sso").unwrap_err().contains("sso_session, which is not supported"));
    }

    /// No request is sent: a role asks for its key when it is first needed.
    #[test]
    fn the_instance_is_a_source_only_with_the_flag() {
        let source = |variables: &[(&str, &str)], instance_credentials| {
            let profile = profile("", "", variables).unwrap();
            let access = Access { instance_credentials };
            Credentials::new(&profile, "r", &Network::local(), access)
                .map(|found| found.role.map(|role| role.name))
        };
        let mock = ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://127.0.0.1:1");
        assert_eq!(source(&[mock], false), Ok(None));
        assert_eq!(source(&[mock], true), Ok(Some("the instance's metadata service")));
        assert_eq!(source(&[mock, ("AWS_ROLE_ARN", "r")], false), Ok(None));
        assert_eq!(
            source(&[mock, ("AWS_ACCESS_KEY_ID", "a"), ("AWS_SECRET_ACCESS_KEY", "b")], true),
            Ok(None)
        );
        assert!(
            source(&[mock, ("AWS_WEB_IDENTITY_TOKEN_FILE", "/t")], true)
                .unwrap_err()
                .contains("AWS_ROLE_ARN")
        );
    }

    #[test]
    fn a_container_asks_only_its_agent_without_tls() {
        let url = |name: &str, value| {
            container_url(&Variables::of(&[(&format!("AWS_CONTAINER_CREDENTIALS_{name}_URI"), value)]))
        };
        assert_eq!(
            url("RELATIVE", "/v2/x").unwrap().unwrap(),
            format!("http://{}/v2/x", CONTAINER_AGENTS[0])
        );
        assert_eq!(
            url("RELATIVE", "@a.example").unwrap().unwrap(),
            format!("http://{}/@a.example", CONTAINER_AGENTS[0])
        );
        assert!(url("FULL", "http://[::1]:80/v1").is_ok() && url("FULL", "https://a.example/v1").is_ok());
        assert!(url("FULL", "http://a.example/v1").is_err() && url("FULL", "v1").is_err());
    }
}
