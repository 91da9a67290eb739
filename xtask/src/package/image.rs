//! The container images, as archives in the OCI image layout. They are written here because the tools that need no engine drop the
//! health check, which the OCI specification only reserves a field for. The `Containerfile` says the same, and a test compares them.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::{
    VERSION,
    files::{compress, empty_folder, tar},
    product::Product,
    programs::Programs,
};
use crate::process;

/// The user and the group of the process, by the convention of images without a distribution.
pub const USER: u32 = 65532;

/// The certificate authorities of Debian's package. The system's bundle also has those that the builder has added.
const AUTHORITIES: &str = "/usr/share/ca-certificates/mozilla";

const BUNDLE: &str = "etc/ssl/certs/ca-certificates.crt";

const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

/// Returns the folders that [`USER`] owns.
fn writable(product: Product) -> &'static [&'static str] {
    match product {
        Product::Agent => &["run/heartprobe-agent"],
        Product::Full => &["var/lib/heartprobe", "run/heartprobe-agent"],
    }
}

/// Lays out the files of an image, apart from the user's folders.
pub fn lay_out(root: &Path, programs: &Programs, folder: &Path) -> Result<()> {
    empty_folder(folder)?;
    let product = programs.product;
    for inner in ["etc/heartprobe", "etc/ssl/certs", "run", "tmp", "usr/bin", "var/lib"] {
        fs::create_dir_all(folder.join(inner))?;
    }
    let documents = folder.join("usr/share/doc").join(product.name());
    fs::create_dir_all(&documents)?;
    fs::copy(root.join("deploy/copyright"), documents.join("copyright"))?;
    let commands = folder.join("usr/bin");
    fs::copy(&programs.standalone, commands.join(product.name()))?;
    symlink(product.name(), commands.join(product.alias()))?;
    fs::write(folder.join(BUNDLE), authorities()?)?;
    if product == Product::Full {
        fs::copy(
            root.join("deploy/compose/config/heartprobe.yml"),
            folder.join("etc/heartprobe/heartprobe.yml"),
        )?;
        // For schedules and reports. `localtime` would be the builder's zone.
        let mut copy = Command::new("cp");
        copy.args(["-r", "/usr/share/zoneinfo"]);
        process::run(copy.arg(folder.join("usr/share"))).context("the image needs tzdata")?;
        let _ = fs::remove_file(folder.join("usr/share/zoneinfo/localtime"));
    }
    let mut change = Command::new("chmod");
    process::run(change.args(["-R", "u=rwX,go=rX"]).arg(folder))?;
    process::run(Command::new("chmod").arg("1777").arg(folder.join("tmp")))
}

/// Returns the certificate authorities that probes and webhooks trust.
fn authorities() -> Result<Vec<u8>> {
    let Ok(entries) = fs::read_dir(AUTHORITIES) else {
        println!("the image gets this machine's own certificate authorities, /{BUNDLE}");
        return fs::read(Path::new("/").join(BUNDLE)).context("the image needs ca-certificates");
    };
    let files = entries.map(|entry| Ok(entry?.path()));
    let mut files = files.collect::<Result<Vec<_>>>()?;
    files.sort();
    let mut bundle = Vec::new();
    for file in files {
        bundle.extend(fs::read(file)?);
        bundle.push(b'\n');
    }
    Ok(bundle)
}

/// Returns how an engine runs an image.
fn settings(product: Product) -> Value {
    const SECOND: u64 = 1_000_000_000;
    let mut settings = match product {
        // No health check: the agent serves no page by default, and its heartbeats show the monitors whether it works.
        Product::Agent => json!({"Cmd": ["agent"], "ExposedPorts": {"4862/udp": {}}}),
        Product::Full => json!({
            "Cmd": ["run", "--web.listen-address", ":9862"],
            "ExposedPorts": {"4862/udp": {}, "4863/udp": {}, "9862/tcp": {}},
            "Volumes": {"/var/lib/heartprobe": {}},
            "Healthcheck": {
                "Test": ["CMD", "/usr/bin/heartprobe", "health"],
                "Interval": 10 * SECOND,
                "Timeout": 5 * SECOND,
            },
        }),
    };
    settings["User"] = json!(format!("{USER}:{USER}"));
    settings["Env"] = json!(["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]);
    settings["Entrypoint"] = json!([format!("/usr/bin/{}", product.name())]);
    settings["Labels"] = json!({
        "org.opencontainers.image.title": product.name(),
        "org.opencontainers.image.licenses": "MIT OR Apache-2.0",
    });
    settings
}

/// Writes one archive with an image for each architecture. Docker without containerd's store loads only the first.
pub fn archive(root: &Path, product: Product, all: &[Programs], output: &Path) -> Result<PathBuf> {
    let layout = Layout(output.join("image"));
    empty_folder(&layout.0)?;
    fs::create_dir_all(layout.0.join("blobs/sha256"))?;
    let mut manifests = Vec::new();
    let mut for_docker = Vec::new();
    for programs in all.iter().filter(|built| built.product == product) {
        let platform = json!({"os": "linux", "architecture": programs.architecture.name()});
        let (layer, uncompressed) = layer(root, programs, output)?;
        let layer = layout.add("application/vnd.oci.image.layer.v1.tar+gzip", &layer)?;
        let mut config = platform.clone();
        config["config"] = settings(product);
        config["rootfs"] = json!({"type": "layers", "diff_ids": [uncompressed]});
        let config = layout.add_json("application/vnd.oci.image.config.v1+json", &config)?;
        if for_docker.is_empty() {
            let config = Layout::path(&config);
            let layer = Layout::path(&layer);
            for_docker
                .push(json!({"Config": config, "Layers": [layer], "RepoTags": [product.image()]}));
        }
        let manifest =
            json!({"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": [layer]});
        let mut manifest = layout.add_json(MANIFEST, &manifest)?;
        manifest["platform"] = platform;
        manifests.push(manifest);
    }
    let index = |manifests| json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": manifests});
    let mut image = layout.add_json(INDEX, &index(manifests))?;
    image["annotations"] = json!({"io.containerd.image.name": product.image(), "org.opencontainers.image.ref.name": VERSION});
    for (name, content) in [
        ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
        ("index.json", index(vec![image])),
        ("manifest.json", for_docker.into()),
    ] {
        fs::write(layout.0.join(name), content.to_string())?;
    }
    let file = output.join(product.image_archive());
    let content = ["oci-layout", "index.json", "manifest.json", "blobs"];
    process::run(tar("--create", 0, &file, &layout.0).args(content))?;
    Ok(file)
}

/// Returns the only layer, and its digest before it was compressed.
fn layer(root: &Path, programs: &Programs, output: &Path) -> Result<(Vec<u8>, String)> {
    let folder = output.join("root");
    let file = output.join("layer.tar");
    lay_out(root, programs, &folder)?;
    let writable = writable(programs.product);
    for inner in writable {
        fs::create_dir_all(folder.join(inner))?;
    }
    let mut change = Command::new("chmod");
    process::run(change.current_dir(&folder).args(["-R", "755", "run", "var"]))?;
    // The same files give the same digest.
    let archive = |action, owner| {
        let mut tar = tar(action, owner, &file, &folder);
        tar.arg("--mtime=@0");
        tar
    };
    let others = writable.iter().map(|inner| format!("--exclude={inner}"));
    let top = ["etc", "run", "tmp", "usr", "var"];
    process::run(archive("--create", 0).args(others).args(top))?;
    process::run(archive("--append", USER).args(writable))?;
    let uncompressed = digest(&fs::read(&file)?);
    compress(&file)?;
    let file = file.with_extension("tar.gz");
    let layer = fs::read(&file)?;
    fs::remove_file(file)?;
    Ok((layer, uncompressed))
}

fn digest(content: &[u8]) -> String {
    format!("sha256:{}", crate::digest::sha256(content))
}

/// A folder in the OCI image layout.
struct Layout(PathBuf);

impl Layout {
    /// Adds a blob, and returns its descriptor.
    fn add(&self, kind: &str, content: &[u8]) -> Result<Value> {
        let blob = json!({"mediaType": kind, "digest": digest(content), "size": content.len()});
        fs::write(self.0.join(Self::path(&blob)), content)?;
        Ok(blob)
    }

    fn add_json(&self, kind: &str, content: &Value) -> Result<Value> {
        self.add(kind, content.to_string().as_bytes())
    }

    /// Returns where the blob of a descriptor is.
    fn path(blob: &Value) -> String {
        let digest = blob["digest"].as_str().unwrap_or_default();
        format!("blobs/{}", digest.replace(':', "/"))
    }
}
