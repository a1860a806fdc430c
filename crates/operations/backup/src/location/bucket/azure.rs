//! The settings for Azure Blob Storage, from the variables that Azure's tools read.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use object_store::{
    StaticCredentialProvider,
    azure::{
        AzureAccessKey, AzureAuthorizer, AzureCredential, AzureCredentialProvider, MicrosoftAzureBuilder,
        split_sas,
    },
    client::HttpRequest,
};

use super::{
    address::Endpoint,
    objects::Service,
    refusal::Failure,
    transport::{Hook, Network, Transport, Unchanged, add_checksum, no_retries},
    variables::{Variables, one_line},
};
use crate::Access;

const CONNECTION_STRING: &str = "AZURE_STORAGE_CONNECTION_STRING";

/// The settings of an account. A connection string overrides all individual variables, so that no key is sent to
/// another account.
struct Account<'a> {
    name: Option<&'a str>,
    key: Option<&'a str>,
    sas: Option<&'a str>,
    endpoint: Option<String>,
}

impl<'a> Account<'a> {
    fn read(variables: &'a Variables) -> Result<Account<'a>, String> {
        let Some(text) = variables.first(&[CONNECTION_STRING])? else {
            return Ok(Account {
                name: variables.first(&["AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_ACCOUNT_NAME"])?,
                key: variables.first(&["AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY"])?,
                sas: variables.first(&["AZURE_STORAGE_SAS_TOKEN"])?,
                endpoint: variables.first(&["AZURE_STORAGE_SERVICE_ENDPOINT"])?.map(str::to_owned),
            });
        };
        let parts = text.split(';').filter(|part| !part.trim().is_empty()).map(|part| {
            part.split_once('=').map(|(name, value)| (name.trim().to_ascii_lowercase(), value.trim()))
        });
        let parts: BTreeMap<_, _> = parts.collect::<Option<_>>().ok_or_else(|| {
            format!("{CONNECTION_STRING} is not of the form AccountName=NAME;AccountKey=KEY")
        })?;
        let part = |name: &str| parts.get(name).copied();
        let in_other_cloud = part("accountname").zip(part("endpointsuffix")).map(|(name, suffix)| {
            format!("{}://{name}.blob.{suffix}", part("defaultendpointsprotocol").unwrap_or("https"))
        });
        Ok(Account {
            name: part("accountname"),
            key: part("accountkey"),
            sas: part("sharedaccesssignature"),
            endpoint: part("blobendpoint").map(str::to_owned).or(in_other_cloud),
        })
    }

    fn endpoint(&self) -> Result<Endpoint, String> {
        if self.name.is_some_and(|name| !name.chars().all(|c| c.is_ascii_alphanumeric())) {
            return Err("a storage account name may contain only letters and digits".to_owned());
        }
        match (&self.endpoint, self.name) {
            (Some(url), name) if name.is_some() || self.key.is_none() => Endpoint::parse(url),
            (None, Some(name)) => Endpoint::parse(&format!("https://{name}.blob.core.windows.net")),
            _ => Err(format!(
                "no storage account is specified: set AZURE_STORAGE_ACCOUNT, or AccountName in {CONNECTION_STRING}"
            )),
        }
    }
}

pub(super) fn service(container: &str, variables: &Variables, access: Access) -> Result<Service, String> {
    let account = Account::read(variables)?;
    let network = Network::new(variables)?;
    let endpoint = account.endpoint()?;
    let name = account.name.unwrap_or_default();
    let (source, credentials) = credentials(&account, variables, &network, access)?;
    let authorizer = Authorizer { account: name.to_owned(), source, credentials: Arc::clone(&credentials) };
    let transport = Transport::new(network, authorizer);
    let client = MicrosoftAzureBuilder::new()
        .with_account(name)
        .with_container_name(container)
        .with_endpoint(endpoint.url())
        .with_skip_signature(true)
        .with_credentials(credentials)
        .with_retry(no_retries())
        .with_http_connector(transport.clone())
        .build();
    let url = format!("{}/{container}", endpoint.url());
    Ok(Service {
        client: Box::new(client.map_err(|error| error.to_string())?),
        transport,
        url: url.parse().map_err(|error| format!("{url}: {error}"))?,
        server: Some(format!("{}{}", endpoint.authority, endpoint.path)),
    })
}

/// The first source of credentials that the variables name, and its name for messages.
fn credentials(
    account: &Account<'_>,
    variables: &Variables,
    network: &Network,
    access: Access,
) -> Result<(&'static str, AzureCredentialProvider), String> {
    if let Some(key) = account.key {
        let key =
            AzureAccessKey::try_new(key).map_err(|_| "the key of the storage account is not in base64")?;
        return Ok(("the key", Arc::new(StaticCredentialProvider::new(AzureCredential::AccessKey(key)))));
    }
    if let Some(sas) = account.sas {
        let pairs = split_sas(sas).map_err(|_| "the SAS token is not of the form sv=...&sig=...")?;
        return Ok((
            "the SAS token",
            Arc::new(StaticCredentialProvider::new(AzureCredential::SASToken(pairs))),
        ));
    }
    let client = variables.first(&["AZURE_CLIENT_ID"])?;
    let tenant = variables.first(&["AZURE_TENANT_ID"])?;
    let builder =
        client.into_iter().fold(MicrosoftAzureBuilder::new(), MicrosoftAzureBuilder::with_client_id);
    let application = |builder: MicrosoftAzureBuilder| {
        let is_plain = |tenant: &&str| tenant.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c));
        let tenant = client.and(tenant).filter(is_plain);
        let builder = builder.with_tenant_id(
            tenant.ok_or("an application needs its ids in AZURE_CLIENT_ID and AZURE_TENANT_ID")?,
        );
        let authority = variables.first(&["AZURE_AUTHORITY_HOST"])?.map(Endpoint::parse).transpose()?;
        Ok::<_, String>(
            authority.iter().map(Endpoint::url).fold(builder, MicrosoftAzureBuilder::with_authority_host),
        )
    };
    let (source, builder, network) = if let Some(secret) = variables.first(&["AZURE_CLIENT_SECRET"])? {
        let builder = application(builder)?.with_client_secret(secret).with_credential_type("client_secret");
        ("the client secret", builder, network.clone())
    } else if let Some(file) = variables.first(&["AZURE_FEDERATED_TOKEN_FILE"])? {
        let builder =
            application(builder)?.with_federated_token_file(file).with_credential_type("workload_identity");
        ("the workload identity", builder, network.clone())
    } else if access.instance_credentials {
        let endpoint = variables.first(&["IDENTITY_ENDPOINT"])?.map(Endpoint::parse).transpose()?;
        let builder =
            endpoint.iter().map(Endpoint::url).fold(builder, MicrosoftAzureBuilder::with_msi_endpoint);
        (
            "the instance's metadata service",
            builder.with_credential_type("managed_identity"),
            Network::local(),
        )
    } else {
        return Err(format!(
            "there are no credentials for it: set AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or {CONNECTION_STRING}. The managed \
             identity of the instance is used only with --instance-credentials, or --backup-instance-credentials on a member"
        ));
    };
    // The library only creates credential providers as part of a client.
    let builder = builder.with_account("unused").with_container_name("unused").with_retry(no_retries());
    let client = builder.with_http_connector(Transport::new(network, Unchanged)).build();
    Ok((source, Arc::clone(client.map_err(|error| error.to_string())?.credentials())))
}

/// Authorizes each attempt of a request, after its checksum is added.
struct Authorizer {
    account: String,
    source: &'static str,
    credentials: AzureCredentialProvider,
}

#[async_trait]
impl Hook for Authorizer {
    async fn prepare(&self, request: &mut HttpRequest) -> Result<(), Failure> {
        let credential = self.credentials.get_credential().await;
        let credential = credential.map_err(|error| Failure::of_credentials(self.source, error))?;
        if let AzureCredential::BearerToken(token) = &*credential {
            one_line(&format!("the token from {}", self.source), token).map_err(Failure::Unauthorized)?;
        }
        add_checksum(request)?;
        Ok(AzureAuthorizer::new(&credential, &self.account).try_authorize(request)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_string_names_the_server() {
        for (text, url) in [
            ("AccountName=a;AccountKey=a2V5Cg==;", "https://a.blob.core.windows.net/c"),
            ("accountname=a; AccountKey=a2V5; EndpointSuffix=core.example", "https://a.blob.core.example/c"),
            (
                "BlobEndpoint=http://127.0.0.1:9/a/;SharedAccessSignature=sv=1&sig=x%3D",
                "http://127.0.0.1:9/a/c",
            ),
        ] {
            let variables = Variables::of(&[(CONNECTION_STRING, text), ("AZURE_STORAGE_ACCOUNT", "other")]);
            assert_eq!(service("c", &variables, Access::default()).unwrap().url.as_str(), url);
        }
    }
}
