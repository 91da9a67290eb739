//! The key `mesh`.

use std::{fs, time::Duration};

use crate::MeshSettings;

fn load(mesh: &str) -> Result<Option<MeshSettings>, String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("heartprobe.yml");
    fs::write(folder.path().join("key"), "1".repeat(32)).unwrap();
    fs::write(&file, format!("groups: [{{name: web, targets: [192.0.2.1]}}]\n{mesh}\n")).unwrap();
    heartprobe_config::load(&file, &[super::SECTION])
        .map(|config| config.features.get::<super::MeshSection>().0.clone())
        .map_err(|errors| errors.to_string())
}

fn load_with_key(mesh: &str) -> Result<Option<MeshSettings>, String> {
    load(&format!("keys: {{current: key}}\n{mesh}"))
}

#[test]
fn the_key_alone_turns_it_on() {
    for on in ["mesh:", "mesh: {}", "mesh: on"] {
        assert_eq!(load_with_key(on), Ok(Some(MeshSettings::default())), "{on}");
    }
    for off in ["", "mesh: off"] {
        assert_eq!(load(off), Ok(None), "{off}");
    }
    let mesh = load_with_key(
        "mesh: {peers: 6, interval: 2s, hosts: 'env!=lab', loss_threshold: 0.25%, port: 4865}",
    )
    .unwrap()
    .unwrap();
    assert_eq!((mesh.peers, mesh.interval, mesh.port), (6, Duration::from_secs(2), 4865));
    assert!(mesh.selector.is_some() && (mesh.loss_threshold - 0.002_5).abs() < 1e-6);
}

#[test]
fn mistakes_are_named() {
    assert!(load("mesh: {}").unwrap_err().contains("mesh: needs keys"));
    for (mesh, said) in [
        ("{peers: 0}", "mesh.peers: 0 is out of range"),
        ("{interval: 1ms}", "mesh.interval"),
        ("{interval: 100ms}", "100 pings a second"),
        ("{hosts: web}", "mesh.hosts"),
        ("{loss_threshold: 0.5}", "with the percent sign"),
        ("{loss_threshold: NaN%}", "mesh.loss_threshold"),
        ("{peer: 5}", "peers"),
    ] {
        let error = load_with_key(&format!("mesh: {mesh}")).unwrap_err();
        assert!(error.contains(said), "{error}");
    }
}
