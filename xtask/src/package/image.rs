//! The container image, as an archive in the OCI image layout. It is written here because the tools that need no engine drop the
//! health check, which the OCI specification only reserves a field for. The `Containerfile` says the same, and a test compares them.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{VERSION, compress, empty_folder, programs::Programs, tar};
use crate::process;

/// The user and the group of the process, by the convention of images without a distribution.
pub const USER: u32 = 65532;

/// The folders that this user owns.
const WRITABLE: [&str; 2] = ["var/lib/heartprobe", "run/heartprobe-agent"];

/// The certificate authorities of Debian's package. The system's bundle also has those that the builder has added.
const AUTHORITIES: &str = "/usr/share/ca-certificates/mozilla";

const BUNDLE: &str = "etc/ssl/certs/ca-certificates.crt";

const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

/// Returns the name under which an engine loads the image.
pub fn name() -> String {
    format!("localhost/heartprobe:{VERSION}")
}

/// Lays out the files of the image, apart from the user's folders.
pub fn lay_out(root: &Path, programs: &Programs, folder: &Path) -> Result<()> {
    empty_folder(folder)?;
    for inner in [
        "etc/heartprobe",
        "etc/ssl/certs",
        "run",
        "tmp",
        "usr/bin",
        "var/lib",
    ] {
        fs::create_dir_all(folder.join(inner))?;
    }
    let documents = folder.join("usr/share/doc/heartprobe");
    fs::create_dir_all(&documents)?;
    fs::copy(root.join("deploy/copyright"), documents.join("copyright"))?;
    fs::copy(&programs.standalone, folder.join("usr/bin/heartprobe"))?;
    fs::copy(
        root.join("deploy/compose/config/heartprobe.yml"),
        folder.join("etc/heartprobe/heartprobe.yml"),
    )?;
    fs::write(folder.join(BUNDLE), authorities()?)?;
    // For schedules and reports. `localtime` would be the builder's zone.
    let mut copy = Command::new("cp");
    copy.args(["-r", "/usr/share/zoneinfo"]);
    process::run(copy.arg(folder.join("usr/share"))).context("the image needs tzdata")?;
    let _ = fs::remove_file(folder.join("usr/share/zoneinfo/localtime"));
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

/// Returns how an engine runs the image.
fn settings() -> Value {
    const SECOND: u64 = 1_000_000_000;
    json!({
        "User": format!("{USER}:{USER}"),
        "Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
        "Entrypoint": ["/usr/bin/heartprobe"],
        "Cmd": ["run", "--web.listen-address", ":9862"],
        "ExposedPorts": {"4862/udp": {}, "4863/udp": {}, "9862/tcp": {}},
        "Volumes": {"/var/lib/heartprobe": {}},
        "Healthcheck": {
            "Test": ["CMD", "/usr/bin/heartprobe", "health"],
            "Interval": 10 * SECOND,
            "Timeout": 5 * SECOND,
        },
        "Labels": {
            "org.opencontainers.image.title": "heartprobe",
            "org.opencontainers.image.licenses": "MIT OR Apache-2.0",
        },
    })
}

/// Writes one archive with an image for each architecture. Docker without containerd's store loads only the first.
pub fn archive(root: &Path, all: &[Programs], output: &Path) -> Result<PathBuf> {
    let layout = Layout(output.join("image"));
    empty_folder(&layout.0)?;
    fs::create_dir_all(layout.0.join("blobs/sha256"))?;
    let (mut manifests, mut for_docker) = (Vec::new(), Vec::new());
    for programs in all {
        let platform = json!({"os": "linux", "architecture": programs.architecture.name()});
        let (layer, uncompressed) = layer(root, programs, output)?;
        let layer = layout.add("application/vnd.oci.image.layer.v1.tar+gzip", &layer)?;
        let mut config = platform.clone();
        config["config"] = settings();
        config["rootfs"] = json!({"type": "layers", "diff_ids": [uncompressed]});
        let config = layout.add_json("application/vnd.oci.image.config.v1+json", &config)?;
        if for_docker.is_empty() {
            let (config, layer) = (Layout::path(&config), Layout::path(&layer));
            for_docker.push(json!({"Config": config, "Layers": [layer], "RepoTags": [name()]}));
        }
        let manifest =
            json!({"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": [layer]});
        let mut manifest = layout.add_json(MANIFEST, &manifest)?;
        manifest["platform"] = platform;
        manifests.push(manifest);
    }
    let index = |manifests| json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": manifests});
    let mut image = layout.add_json(INDEX, &index(manifests))?;
    image["annotations"] =
        json!({"io.containerd.image.name": name(), "org.opencontainers.image.ref.name": VERSION});
    for (name, content) in [
        ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
        ("index.json", index(vec![image])),
        ("manifest.json", for_docker.into()),
    ] {
        fs::write(layout.0.join(name), content.to_string())?;
    }
    let file = output.join(format!("heartprobe-{VERSION}.oci.tar"));
    let content = ["oci-layout", "index.json", "manifest.json", "blobs"];
    process::run(tar("--create", 0, &file, &layout.0).args(content))?;
    Ok(file)
}

/// Returns the only layer, and its digest before it was compressed.
fn layer(root: &Path, programs: &Programs, output: &Path) -> Result<(Vec<u8>, String)> {
    let (folder, file) = (output.join("root"), output.join("layer.tar"));
    lay_out(root, programs, &folder)?;
    for inner in WRITABLE {
        fs::create_dir_all(folder.join(inner))?;
    }
    let mut change = Command::new("chmod");
    process::run(
        change
            .current_dir(&folder)
            .args(["-R", "755", "run", "var"]),
    )?;
    // The same files give the same digest.
    let archive = |action, owner| {
        let mut tar = tar(action, owner, &file, &folder);
        tar.arg("--mtime=@0");
        tar
    };
    let others = WRITABLE.map(|inner| format!("--exclude={inner}"));
    let top = ["etc", "run", "tmp", "usr", "var"];
    process::run(archive("--create", 0).args(others).args(top))?;
    process::run(archive("--append", USER).args(WRITABLE))?;
    let uncompressed = digest(&fs::read(&file)?);
    compress(&file)?;
    let file = file.with_extension("tar.gz");
    let layer = fs::read(&file)?;
    fs::remove_file(file)?;
    Ok((layer, uncompressed))
}

fn digest(content: &[u8]) -> String {
    format!("sha256:{:x}", Sha256::digest(content))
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
