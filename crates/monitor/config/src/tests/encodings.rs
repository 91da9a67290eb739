//! Files as Windows tools save them, and text that was copied from a web page.

use std::fs;

use heartprobe_yaml::{self as yaml, keys, secret};

use super::*;

/// Returns the text in each form that people save it in.
fn forms(text: &str) -> [Vec<u8>; 4] {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = |bytes: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(bytes).collect();
    [
        utf16(u16::to_le_bytes),
        utf16(u16::to_be_bytes),
        text.replace(' ', "\u{a0}").into(),
        windows.into(),
    ]
}

#[test]
fn configuration_lists_and_keys_are_read_in_every_form() {
    let files = [
        (
            "hp.yml",
            "keys: {current: key}\ngroups:\n  - name: a\n    port: 7\n    targets: [192.0.2.1]\n    \
             file_sd_configs: [{files: [t.yml, t.json]}]\n",
        ),
        ("key", " 000102030405060708090a0b0c0d0e0f \n"),
        ("t.yml", "- targets:\n    - 192.0.2.2\n"),
        ("t.json", "[\n  {\"targets\": [\"192.0.2.3\"]}\n]\n"),
    ];
    let folder = tempfile::tempdir().unwrap();
    for form in 0..4 {
        for (name, text) in files {
            fs::write(folder.path().join(name), &forms(text)[form]).unwrap();
        }
        let mut config = load(&folder.path().join("hp.yml"), &[]).unwrap();
        let key = Key::from_bytes(std::array::from_fn(|byte| byte as u8));
        assert!(config.keys[0] == key, "{form}");
        let lists = config.read_lists(false).unwrap();
        config.add(&lists);
        assert_eq!(labels(config), ["192.0.2.1:7", "192.0.2.2:7", "192.0.2.3:7"]);
    }
}

#[test]
fn password_loses_its_byte_order_mark_and_the_space_around_it() {
    let folder = tempfile::tempdir().unwrap();
    let problems = Problems::new(path::Path::new("hp.yml"));
    let node = yaml::parse(b"password", &problems).unwrap();
    for form in forms("\u{a0}sesame! \n") {
        fs::write(folder.path().join("password"), form).unwrap();
        let read = secret::read(&node, &Path::Top, folder.path(), &problems);
        assert_eq!(read.as_deref(), Some("sesame!"));
    }
}

#[test]
fn endless_key_file_is_refused() {
    let said = keys::read(path::Path::new("/dev/zero")).err().unwrap();
    assert_eq!(said.to_string(), "cannot read the key file /dev/zero: it is larger than 1 MiB");
}
