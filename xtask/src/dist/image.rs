//! Creates a container image. etcd's commands have the same paths as in upstream's image, so that kubeadm can
//! use it without changes.
//!
//! The archives are OCI image layouts. A single-architecture archive also contains the manifest that `docker load`
//! needs.

use anyhow::Result;
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::{
    Release,
    arch::Arch,
    archive::{Entry, Tree, gzip, tar},
    files::{API_SERVER_LINK, Files, LINKS},
    sha256,
};

/// The user `etcd` is for members in the Helm chart. In kubeadm's static pod, `etcd` runs as root.
const USERS: &str = "root:x:0:0:root:/:/sbin/nologin\netcd:x:65532:65532:etcd:/var/lib/etcd:/sbin/nologin\n";
const GROUPS: &str = "root:x:0:\netcd:x:65532:\n";

const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

/// The blobs of the image for one architecture.
pub(crate) struct Image {
    arch: Arch,
    manifest: Vec<u8>,
    config: Vec<u8>,
    /// The compressed layer.
    layer: Vec<u8>,
}

impl Image {
    pub(crate) fn new(release: &Release, files: &Files) -> Result<Image> {
        let plain = tar(&root(release, files)?, "", release.time)?;
        let layer = gzip(&plain)?;
        let config = serde_json::to_vec(&configuration(release, files.arch, &plain))?;
        let manifest = serde_json::to_vec(&json!({
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": descriptor("application/vnd.oci.image.config.v1+json", &config),
            "layers": [descriptor("application/vnd.oci.image.layer.v1.tar+gzip", &layer)],
        }))?;
        Ok(Image { arch: files.arch, manifest, config, layer })
    }

    /// Returns the image as a single file.
    pub(crate) fn archive(&self, release: &Release) -> Result<Vec<u8>> {
        let mut tree = layout(release, descriptor(MANIFEST, &self.manifest), self.blobs())?;
        let docker = json!([{"Config": blob(&self.config), "RepoTags": [name(release)], "Layers": [blob(&self.layer)]}]);
        tree.insert("manifest.json".into(), file(&docker)?);
        tar(&tree, "", release.time)
    }

    fn blobs(&self) -> [&[u8]; 3] {
        [&self.manifest, &self.config, &self.layer]
    }
}

/// Returns all images under one tag, as a single file. A container runtime picks the image for its architecture.
pub(crate) fn multi_arch(release: &Release, images: &[Image]) -> Result<Vec<u8>> {
    let pointer = |image: &Image| {
        let mut pointer = descriptor(MANIFEST, &image.manifest);
        pointer["platform"] = json!({"architecture": image.arch.name(), "os": "linux"});
        pointer
    };
    // The entries of `index.json` are tags, so the images need a nested index.
    let platforms = serde_json::to_vec(&index(images.iter().map(pointer).collect()))?;
    let blobs = images.iter().flat_map(Image::blobs).chain([platforms.as_slice()]);
    tar(&layout(release, descriptor(INDEX, &platforms), blobs)?, "", release.time)
}

/// Returns a packed chart in the form in which Helm keeps it in a registry, as a single file.
pub(crate) fn of_chart(about: &[u8], packed: &[u8]) -> Result<Vec<u8>> {
    let manifest = serde_json::to_vec(&json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": descriptor("application/vnd.cncf.helm.config.v1+json", about),
        "layers": [descriptor("application/vnd.cncf.helm.chart.content.v1.tar+gzip", packed)],
    }))?;
    tar(&untagged_layout(descriptor(MANIFEST, &manifest), [&manifest, about, packed])?, "", 0)
}

/// The files of an image layout in which the blob `tagged` carries the release's tag.
fn layout<'a>(
    release: &Release,
    mut tagged: Value,
    blobs: impl IntoIterator<Item = &'a [u8]>,
) -> Result<Tree> {
    tagged["annotations"] = json!({
        "io.containerd.image.name": format!("docker.io/library/{}", name(release)),
        "org.opencontainers.image.ref.name": release.version,
    });
    untagged_layout(tagged, blobs)
}

fn untagged_layout<'a>(top: Value, blobs: impl IntoIterator<Item = &'a [u8]>) -> Result<Tree> {
    let mut tree: Tree =
        blobs.into_iter().map(|content| (blob(content), Entry::File(0o644, content.to_vec()))).collect();
    tree.insert("oci-layout".into(), file(&json!({"imageLayoutVersion": "1.0.0"}))?);
    tree.insert("index.json".into(), file(&index(vec![top]))?);
    Ok(tree)
}

fn index(manifests: Vec<Value>) -> Value {
    json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": manifests})
}

fn name(release: &Release) -> String {
    format!("mainstay:{}", release.version)
}

/// The root directory of a container.
fn root(release: &Release, files: &Files) -> Result<Tree> {
    let mut tree = Tree::new();
    tree.insert("usr/local/bin/mainstay".into(), Entry::File(0o755, files.binary.clone()));
    for name in LINKS.into_iter().chain([API_SERVER_LINK]) {
        tree.insert(format!("usr/local/bin/{name}"), Entry::Link("mainstay".into()));
    }
    tree.insert("etc/passwd".into(), Entry::File(0o644, USERS.into()));
    tree.insert("etc/group".into(), Entry::File(0o644, GROUPS.into()));
    tree.insert("etc/nsswitch.conf".into(), Entry::File(0o644, "hosts: files dns\n".into()));
    tree.insert("etc/ssl/certs/ca-certificates.crt".into(), Entry::File(0o644, authorities().into_bytes()));
    tree.insert(
        "usr/share/doc/ca-certificates/copyright".into(),
        Entry::File(0o644, release.read("packaging/image/ca-certificates.copyright")?),
    );
    tree.insert("tmp".into(), Entry::Folder(0o1777));
    tree.insert("var/etcd".into(), Entry::Folder(0o755));
    tree.insert("var/lib/etcd".into(), Entry::Folder(0o755));
    Ok(tree)
}

/// Mozilla's root certificates in PEM, for public services such as object stores. `Cargo.lock` fixes their
/// version.
fn authorities() -> String {
    /// The number of bytes that base64 encodes as a line of 64 characters.
    const LINE_BYTES: usize = 48;
    let mut text = String::new();
    for certificate in webpki_root_certs::TLS_SERVER_ROOT_CERTS {
        text.push_str("-----BEGIN CERTIFICATE-----\n");
        for line in certificate.chunks(LINE_BYTES) {
            STANDARD.encode_string(line, &mut text);
            text.push('\n');
        }
        text.push_str("-----END CERTIFICATE-----\n");
    }
    text
}

fn configuration(release: &Release, arch: Arch, layer: &[u8]) -> Value {
    json!({
        "architecture": arch.name(),
        "os": "linux",
        "config": {
            "Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
            "Cmd": ["/usr/local/bin/etcd"],
            "WorkingDir": "/var/lib/etcd/",
            "ExposedPorts": {"2379/tcp": {}, "2380/tcp": {}},
            "Labels": {
                "org.opencontainers.image.title": "mainstay",
                "org.opencontainers.image.version": release.version,
                "org.opencontainers.image.licenses": "Apache-2.0",
            },
        },
        "rootfs": {"type": "layers", "diff_ids": [digest(layer)]},
    })
}

fn file(value: &Value) -> Result<Entry> {
    Ok(Entry::File(0o644, serde_json::to_vec(value)?))
}

fn digest(content: &[u8]) -> String {
    format!("sha256:{}", sha256(content))
}

fn blob(content: &[u8]) -> String {
    digest(content).replacen(':', "/", 1).replacen("sha256", "blobs/sha256", 1)
}

fn descriptor(kind: &str, content: &[u8]) -> Value {
    json!({"mediaType": kind, "digest": digest(content), "size": content.len()})
}
