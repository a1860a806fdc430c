//! Stores backups in a bucket of S3 or Google Cloud Storage, or in a container of Azure Blob Storage.
//!
//! The crate `object_store` makes the requests, parses the responses, and obtains the credentials of roles. It gets its
//! settings from `s3`, `azure` and `gcs`. We never let it choose credentials, because it would fall back to the
//! instance's metadata service. All requests pass through `transport`, which authorizes and retries them.

mod address;
mod azure;
mod gcs;
mod listing;
mod objects;
mod refusal;
mod s3;
mod transport;
mod variables;

use std::{
    io,
    pin::Pin,
    sync::{Arc, mpsc},
    thread,
};

use bytes::Bytes;
use snapshots::LocalFile;
use tokio::{runtime, sync::mpsc as queue};

use self::{address::Location, objects::Objects, variables::Variables};
use super::{
    Access, Listed, Store,
    scratch::{self, Scratch},
};

/// Milliseconds between two writes of changes: each request costs money.
const PACE: u64 = 10_000;

type Job = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The protocol of an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Provider {
    S3,
    Azure,
    Gcs,
}

impl Provider {
    /// The provider whose URLs begin with `scheme`.
    pub(super) fn of(scheme: &str) -> Option<Provider> {
        [Provider::S3, Provider::Azure, Provider::Gcs]
            .into_iter()
            .find(|provider| provider.scheme() == scheme)
    }

    fn scheme(self) -> &'static str {
        match self {
            Provider::S3 => "s3",
            Provider::Azure => "az",
            Provider::Gcs => "gs",
        }
    }

    /// What the provider calls a bucket.
    fn noun(self) -> &'static str {
        match self {
            Provider::S3 | Provider::Gcs => "bucket",
            Provider::Azure => "container",
        }
    }
}

/// See the module.
pub(super) struct Bucket {
    objects: Arc<Objects>,
    /// Requests run on a separate thread, because callers may or may not run inside an async runtime.
    jobs: queue::UnboundedSender<Job>,
    /// Files that wait for their upload.
    scratch: Scratch,
}

impl Bucket {
    /// Opens `BUCKET/FOLDER`, without sending a request. Also returns the name for messages.
    ///
    /// # Errors
    /// Describes what is wrong with the name or the settings.
    pub(super) fn open(provider: Provider, name: &str, access: Access) -> Result<(String, Bucket), String> {
        let (url, objects) = configure(provider, name, &Variables::of_this_process(), access)?;
        let (jobs, mut waiting) = queue::unbounded_channel::<Job>();
        let runtime =
            runtime::Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?;
        let work = move || {
            runtime.block_on(async {
                while let Some(job) = waiting.recv().await {
                    tokio::spawn(job);
                }
            });
        };
        thread::Builder::new().name("backup-bucket".into()).spawn(work).map_err(|error| error.to_string())?;
        Ok((url, Bucket { objects: Arc::new(objects), jobs, scratch: Scratch::new() }))
    }

    /// Runs work on the other thread, and waits for its result.
    fn wait<T, F>(&self, work: impl FnOnce(Arc<Objects>) -> F) -> io::Result<T>
    where
        T: Send + 'static,
        F: Future<Output = io::Result<T>> + Send + 'static,
    {
        let (sender, receiver) = mpsc::channel();
        let work = work(Arc::clone(&self.objects));
        let job: Job = Box::pin(async move {
            // The receiver no longer exists if the program is exiting.
            let _ = sender.send(work.await);
        });
        let gone = || io::Error::other("the request thread has exited");
        self.jobs.send(job).map_err(|_| gone())?;
        receiver.recv().unwrap_or_else(|_| Err(gone()))
    }
}

/// Returns the target's name and its objects. The name must be stable across releases, because the name of the writer
/// lock is derived from it.
fn configure(
    provider: Provider,
    name: &str,
    variables: &Variables,
    access: Access,
) -> Result<(String, Objects), String> {
    let location = Location::parse(provider, name)?;
    let service = match provider {
        Provider::S3 => s3::service(&location.bucket, variables, access),
        Provider::Azure => azure::service(&location.bucket, variables, access),
        Provider::Gcs => gcs::service(&location.bucket, variables, access),
    }?;
    let url = format!("{}://{}/{}", provider.scheme(), location.bucket, location.prefix);
    let server = service.server.as_ref().map(|server| format!(" on {server}")).unwrap_or_default();
    Ok((format!("{}{server}", url.trim_end_matches('/')), Objects::new(provider, service, location.prefix)))
}

impl Store for Bucket {
    fn list(&self) -> io::Result<Vec<Listed>> {
        self.wait(|objects| async move { objects.list().await })
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let name = name.to_owned();
        self.wait(|objects| async move {
            let mut bytes = Vec::new();
            objects.get(&name, &mut bytes).await.map(|()| bytes)
        })
    }

    fn fetch(&self, name: &str, to: &LocalFile) -> io::Result<()> {
        let name = name.to_owned();
        let mut file = to.create().map_err(local)?;
        self.wait(|objects| async move { objects.get(&name, &mut file).await })
    }

    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let name = name.to_owned();
        let body = Bytes::copy_from_slice(bytes);
        self.wait(|objects| async move { objects.put(&name, body).await })
    }

    fn create(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let name = name.to_owned();
        let body = Bytes::copy_from_slice(bytes);
        self.wait(|objects| async move { objects.create(&name, body).await })
    }

    fn take(&self, name: &str, file: &LocalFile) -> io::Result<()> {
        let name = name.to_owned();
        let opened = file.open().map_err(local)?;
        self.wait(|objects| async move { objects.upload(&name, opened).await })?;
        match os::removal::remove_in_steps(&file.path) {
            // An upload can take hours, so another program may have removed the file as abandoned.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let name = name.to_owned();
        self.wait(|objects| async move { objects.remove(&name).await })
    }

    fn draft(&self) -> io::Result<LocalFile> {
        self.scratch.draft().map_err(local)
    }

    fn tidy(&self) -> io::Result<()> {
        // Unfinished uploads only cost space. Listing them needs a bucket-wide permission, and not every server
        // supports it.
        let _ = self.wait(|objects| async move { objects.abort_unfinished().await });
        scratch::sweep().map_err(local)
    }

    fn pace(&self) -> u64 {
        PACE
    }
}

/// Prevents a missing local file from being mistaken for a missing object.
fn local(error: io::Error) -> io::Error {
    if error.kind() == io::ErrorKind::NotFound { io::Error::other(error) } else { error }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(target: &str, variables: &[(&str, &str)]) -> Result<String, String> {
        let (scheme, name) = target.split_once("://").unwrap();
        configure(Provider::of(scheme).unwrap(), name, &Variables::of(variables), Access::default())
            .map(|(url, _)| url)
    }

    #[test]
    fn names_distinguish_servers() {
        let other = ("AWS_ENDPOINT_URL", "http://Store.example:9000/s3/");
        let account = [("AZURE_STORAGE_ACCOUNT", "me"), ("AZURE_STORAGE_KEY", "a2V5")];
        for (target, variables, name) in [
            ("s3://b", &[][..], "s3://b"),
            ("s3://b/a//ä c/", &[("AWS_REGION", "cn-north-1")], "s3://b/a/ä c"),
            ("s3://b/a", &[other], "s3://b/a on Store.example:9000"),
            ("s3://b/a", &[other, ("AWS_S3_ADDRESSING_STYLE", "virtual")], "s3://b/a on Store.example:9000"),
            ("s3://b/", &[("AWS_ENDPOINT_URL", "https://store.example:443")], "s3://b on store.example"),
            ("az://c/a", &account, "az://c/a on me.blob.core.windows.net"),
            ("gs://b/a", &[], "gs://b/a"),
            ("gs://b/a", &[("STORAGE_EMULATOR_HOST", "localhost:9")], "gs://b/a on localhost:9"),
        ] {
            assert_eq!(url(target, variables).unwrap(), name);
        }
    }

    #[test]
    fn wrong_settings_are_named_and_secrets_are_not_shown() {
        let account = ("AZURE_STORAGE_ACCOUNT", "me");
        for (target, variables, part) in [
            ("s3://b", &[("AWS_ACCESS_KEY_ID", "a\nhidden")][..], "AWS_ACCESS_KEY_ID"),
            ("s3://b", &[("AWS_SECRET_ACCESS_KEY", "a\r\nhidden")], "AWS_SECRET_ACCESS_KEY"),
            ("s3://b", &[("AWS_REGION", "eu\n1")], "AWS_REGION"),
            ("s3://b", &[("AWS_REGION", "eu/1")], "is not a region"),
            ("s3://b", &[("AWS_PROFILE", "typo")], "\"typo\""),
            ("s3://b", &[("AWS_S3_ADDRESSING_STYLE", "host")], "path or virtual"),
            ("s3://b", &[("AWS_SERVER_SIDE_ENCRYPTION", "yes")], "AWS_SERVER_SIDE_ENCRYPTION"),
            (
                "s3://b",
                &[("AWS_SERVER_SIDE_ENCRYPTION", "AES256"), ("AWS_SSE_KMS_KEY_ID", "k")],
                "AWS_SSE_KMS_KEY_ID",
            ),
            ("s3://b", &[("AWS_SSE_CUSTOMER_KEY_BASE64", "hidden")], "32 bytes"),
            ("s3://b", &[("HTTPS_PROXY", "socks5://me:hidden@proxy")], "HTTPS_PROXY"),
            ("az://c", &[], "AZURE_STORAGE_ACCOUNT"),
            ("az://c", &[account], "--instance-credentials"),
            ("az://c", &[account, ("AZURE_STORAGE_KEY", "hidden!")], "base64"),
            ("az://c", &[("AZURE_STORAGE_ACCOUNT", "a.example/")], "account"),
            ("az://c", &[("AZURE_STORAGE_CONNECTION_STRING", "hidden")], "AZURE_STORAGE_CONNECTION_STRING"),
            ("az://", &[], "az://CONTAINER/FOLDER"),
        ] {
            let error = url(target, variables).unwrap_err();
            assert!(error.contains(part) && !error.contains("hidden"), "{error}");
        }
    }
}
