//! The settings for Google Cloud Storage, from the variables and files that Google's libraries read.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

use async_trait::async_trait;
use http::header::AUTHORIZATION;
use object_store::{
    client::HttpRequest,
    gcp::{GcpCredentialProvider, GoogleCloudStorageBuilder},
};
use os::IgnorePoison;

use super::{
    address::Endpoint,
    objects::Service,
    refusal::Failure,
    transport::{Hook, Network, Transport, Unchanged, add_checksum, no_retries, set_header},
    variables::{Variables, read_optional, read_text},
};
use crate::Access;

const ENDPOINT: &str = "https://storage.googleapis.com";
/// The file that `gcloud auth application-default login` writes, below the home directory.
const USUAL_FILE: &str = ".config/gcloud/application_default_credentials.json";

pub(super) fn service(bucket: &str, variables: &Variables, access: Access) -> Result<Service, String> {
    let with_scheme = |host: &str| {
        if host.contains("://") { Endpoint::parse(host) } else { Endpoint::parse(&format!("http://{host}")) }
    };
    let other = variables.first(&["STORAGE_EMULATOR_HOST"])?.map(with_scheme).transpose()?;
    let endpoint = other.as_ref().map_or_else(|| ENDPOINT.to_owned(), Endpoint::url);
    let network = Network::new(variables)?;
    let authorizer = Authorizer {
        named_file: variables.first(&["GOOGLE_APPLICATION_CREDENTIALS"])?.map(PathBuf::from),
        usual_file: variables.in_home(USUAL_FILE),
        metadata: if access.instance_credentials {
            Some(MetadataService(variables.first(&["GCE_METADATA_HOST"])?.map(with_scheme).transpose()?))
        } else {
            None
        },
        network: network.clone(),
        last: Mutex::default(),
    };
    let transport = Transport::new(network, authorizer);
    let client = GoogleCloudStorageBuilder::new()
        .with_bucket_name(bucket)
        .with_base_url(&endpoint)
        .with_skip_signature(true)
        // Without any credentials the library would look for them itself.
        .with_bearer_token("unused")
        .with_retry(no_retries())
        .with_http_connector(transport.clone())
        .build();
    let url = format!("{endpoint}/{bucket}");
    Ok(Service {
        client: Box::new(client.map_err(|error| error.to_string())?),
        transport,
        url: url.parse().map_err(|error| format!("{url}: {error}"))?,
        server: other.map(|endpoint| endpoint.authority),
    })
}

/// Authorizes each attempt of a request.
struct Authorizer {
    named_file: Option<PathBuf>,
    usual_file: Option<PathBuf>,
    /// `None` unless the user allows it.
    metadata: Option<MetadataService>,
    network: Network,
    /// The file's contents when it was last read, and the provider built from them, which caches its token.
    last: Mutex<Option<(Option<String>, GcpCredentialProvider)>>,
}

impl Authorizer {
    /// The current source of tokens, and its name for messages. The file is read each time, because keys are rotated.
    fn provider(&self) -> Result<(String, GcpCredentialProvider), String> {
        let file = match (&self.named_file, &self.usual_file) {
            (Some(path), _) => Some((path, read_text(path).map_err(|error| error.to_string())?)),
            (None, Some(path)) => read_optional(path)?.map(|text| (path, text)),
            (None, None) => None,
        };
        let source = file.as_ref().map_or_else(
            || "the instance's metadata service".to_owned(),
            |(path, _)| path.display().to_string(),
        );
        let text = file.as_ref().map(|(_, text)| text);
        let mut last = self.last.lock().ignore_poison();
        if let Some((_, provider)) = last.as_ref().filter(|(known, _)| known.as_ref() == text) {
            return Ok((source, Arc::clone(provider)));
        }
        let builder = match (&file, &self.metadata) {
            (Some((path, text)), _) => {
                of_file(path, text)?.with_http_connector(Transport::new(self.network.clone(), Unchanged))
            }
            (None, Some(metadata)) => GoogleCloudStorageBuilder::new()
                .with_http_connector(Transport::new(Network::local(), metadata.clone())),
            (None, None) => {
                return Err("there are no credentials for it: specify the key file of a service account in \
                    GOOGLE_APPLICATION_CREDENTIALS. The service account of the instance or pod is used only with \
                    --instance-credentials, or --backup-instance-credentials on a member"
                    .to_owned());
            }
        };
        // The library only creates credential providers as part of a client.
        let client = builder.with_bucket_name("unused").with_retry(no_retries()).build();
        let client = client.map_err(|error| format!("{source}: {}", Failure::from(error)))?;
        *last = Some((text.cloned(), Arc::clone(client.credentials())));
        Ok((source, Arc::clone(client.credentials())))
    }
}

/// The settings for a credentials file. Neither supported type makes the library query the metadata service.
fn of_file(path: &Path, text: &str) -> Result<GoogleCloudStorageBuilder, String> {
    let shown = path.display();
    let file: serde_json::Value =
        serde_json::from_str(text).map_err(|error| format!("{shown} is not JSON: {error}"))?;
    let builder = GoogleCloudStorageBuilder::new();
    match file.get("type").and_then(|kind| kind.as_str()).unwrap_or_default() {
        "service_account" => Ok(builder.with_service_account_key(text)),
        "authorized_user" => Ok(builder.with_application_credentials(path.to_string_lossy())),
        other => Err(format!(
            "{shown} has credentials of the type {other:?}; only service_account and authorized_user are supported"
        )),
    }
}

#[async_trait]
impl Hook for Authorizer {
    async fn prepare(&self, request: &mut HttpRequest) -> Result<(), Failure> {
        let (source, provider) = self.provider().map_err(Failure::Unauthorized)?;
        let token =
            provider.get_credential().await.map_err(|error| Failure::of_credentials(&source, error))?;
        add_checksum(request)?;
        set_header(request, AUTHORIZATION, &format!("Bearer {}", token.bearer))
    }
}

/// The metadata service of the instance, and its address if the user specifies it.
#[derive(Clone)]
struct MetadataService(Option<Endpoint>);

#[async_trait]
impl Hook for MetadataService {
    /// Pins requests to the specified address. After a failure, the library would try the default address.
    async fn prepare(&self, request: &mut HttpRequest) -> Result<(), Failure> {
        if let Some(endpoint) = &self.0 {
            let path = request.uri().path_and_query().map(ToString::to_string).unwrap_or_default();
            let uri = format!("{}{path}", endpoint.url()).parse();
            *request.uri_mut() = uri.map_err(|error| Failure::Invalid(format!("{error}")))?;
        }
        Ok(())
    }
}
