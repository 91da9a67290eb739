//! `heartprobe import` writes configurations that are as expected, and valid.

use std::{fs, os::unix::fs::symlink, path::Path, process::Output};

use heartprobe_tests::daemon::{folder, heartprobe};

/// Runs a command to its end in the folder with the samples.
fn run(arguments: &[&str]) -> Output {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("e2e/usage/import");
    let mut command = heartprobe();
    command.args(arguments).current_dir(samples).output().unwrap()
}

/// Imports these samples, and compares the result with `PROGRAM.expected.yml`.
#[track_caller]
fn check(program: &str, files: &[&str]) {
    let output = run(&[&["import", program], files].concat());
    assert!(output.status.success(), "{output:?}");
    let written = String::from_utf8(output.stdout).unwrap();
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("e2e/usage/import");
    let expected = fs::read_to_string(samples.join(format!("{program}.expected.yml"))).unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    let omissions = expected.matches("not imported: ").count();
    assert!(said.contains(&format!("{omissions} item")), "{said}");
    let shown = written.replace(samples.to_str().unwrap(), "/etc/prometheus");
    assert_eq!(shown, expected, "\n{shown}");

    let folder = folder();
    let file = folder.path().join("heartprobe.yml");
    fs::write(&file, written).unwrap();
    let checked = ["check-config", "--no-dns", "--config.file", file.to_str().unwrap()];
    let output = run(&checked);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn fping_is_imported() {
    check("fping", &["hosts.txt"]);
}

#[test]
fn file_of_another_program_is_no_list_of_hosts() {
    for program in ["fping", "csv"] {
        let output = run(&["import", program, "smokeping_prober.yml"]);
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(said.contains("this is YAML, not a list of hosts"), "{said}");
        assert_eq!((output.status.code(), output.stdout.len()), (Some(2), 0));
    }
}

#[test]
fn inventory_is_imported_also_as_a_list_of_fping() {
    check("csv", &["inventory.csv"]);
    let [csv, fping] = ["csv", "fping"].map(|program| run(&["import", program, "inventory.csv"]));
    assert_eq!(csv.stdout, fping.stdout);
}

#[test]
fn smokeping_is_imported() {
    check("smokeping", &["Targets"]);
}

#[test]
fn smokeping_prober_is_imported() {
    check("smokeping-prober", &["smokeping_prober.yml"]);
}

#[test]
fn prometheus_is_imported() {
    check("prometheus", &["prometheus.yml"]);
}

#[test]
fn blackbox_exporter_is_imported() {
    check("blackbox", &["prometheus.yml", "blackbox.yml"]);
}

/// Returns a text as Windows saves it, and as it is copied from a web page.
fn saved_forms(text: &str) -> [Vec<u8>; 4] {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = |bytes: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(bytes).collect();
    [
        utf16(u16::to_le_bytes),
        utf16(u16::to_be_bytes),
        windows.clone().into_bytes(),
        text.replace("  ", "\u{a0}\u{a0}").into_bytes(),
    ]
}

#[test]
fn encodings_and_line_ends_change_nothing() {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("e2e/usage/import");
    // SmokePing's second file is included by the first.
    for (program, files, named) in [
        ("fping", &["hosts.txt"][..], 1),
        ("csv", &["inventory.csv"], 1),
        ("smokeping", &["Targets", "Targets.asia"], 1),
        ("smokeping-prober", &["smokeping_prober.yml"], 1),
        ("blackbox", &["prometheus.yml", "blackbox.yml"], 2),
    ] {
        let expected = fs::read_to_string(samples.join(format!("{program}.expected.yml"))).unwrap();
        for form in 0..4 {
            let folder = folder();
            for file in files {
                let text = fs::read_to_string(samples.join(file)).unwrap();
                fs::write(folder.path().join(file), &saved_forms(&text)[form]).unwrap();
            }
            symlink(samples.join("targets"), folder.path().join("targets")).unwrap();
            let mut command = heartprobe();
            command.args(["import", program]).args(&files[..named]);
            let output = command.current_dir(folder.path()).output().unwrap();
            let written = String::from_utf8(output.stdout).unwrap();
            let written = written.replace(folder.path().to_str().unwrap(), "/etc/prometheus");
            assert_eq!(written, expected, "{program}, form {form}");
        }
    }
}

#[test]
fn legacy_encoding_is_refused_until_it_is_named() {
    let folder = folder();
    let excel = b"Hostname;IP;Site\r\nweb-1;192.0.2.1;K\xf6ln \x96 L\x92\x8cuvre \x80\r\n";
    fs::write(folder.path().join("hosts.csv"), excel).unwrap();
    fs::write(folder.path().join("Targets"), "@include more\n").unwrap();
    fs::write(folder.path().join("more"), b"+ \xcc\xe8\xf0\n++ a\nhost = 192.0.2.1\n").unwrap();
    let import = |arguments: &[&str]| {
        let mut command = heartprobe();
        let output = command.arg("import").args(arguments).current_dir(folder.path()).output();
        let Output { status, stdout, stderr } = output.unwrap();
        (status.code(), String::from_utf8([stdout, stderr].concat()).unwrap())
    };
    for (arguments, code, expected) in [
        (&["csv", "hosts.csv"][..], 2, "hosts.csv: line 2 is not UTF-8 text: save the file as"),
        (&["csv", "hosts.csv"], 2, "--encoding windows-1252"),
        (&["csv", "hosts.csv", "--encoding", "windows-1252"], 0, "Köln – L’Œuvre €"),
        (&["smokeping", "Targets", "--encoding", "CP1251"], 0, "Мир"),
        (&["csv", "hosts.csv", "--encoding", "ansi"], 2, "expected a label such as"),
    ] {
        let (status, said) = import(arguments);
        assert!(status == Some(code) && said.contains(expected), "{arguments:?}: {said}");
    }
}

#[test]
fn files_without_hosts_are_refused() {
    for (arguments, said) in [
        (["blackbox", "prometheus.yml"], "none of these files has a module that pings"),
        (["prometheus", "blackbox.yml"], "these files have no hosts to import"),
        (
            ["prometheus", "others.yml"],
            "these files have no hosts to import\npods: not imported: kubernetes_sd_configs: write its targets to a file",
        ),
        (["smokeping-prober", "prometheus.yml"], "prometheus.yml:1:1: global: unknown key"),
        (["fping", "nothing.txt"], "nothing.txt: cannot read the configuration: No such file"),
    ] {
        let output = run(&[&["import"], &arguments[..]].concat());
        let error = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{error}");
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn group_with_agents_that_is_added_to_an_import_gets_signed_pings() {
    let imported = String::from_utf8(run(&["import", "fping", "hosts.txt"]).stdout).unwrap();
    let folder = folder();
    let file = folder.path().join("heartprobe.yml");
    let check = |keys: &str| {
        let group = format!("  - {{name: web, {keys}services: [agent], targets: [198.19.0.1]}}");
        fs::write(&file, format!("keys: none\n{imported}{group}\n")).unwrap();
        let output = run(&["check-config", "--no-dns", "--config.file", file.to_str().unwrap()]);
        assert!(output.status.success(), "{output:?}");
        let said = String::from_utf8(output.stdout).unwrap();
        let probe = |group: &str| {
            let row = said.lines().find(|line| line.split_whitespace().next() == Some(group));
            row.unwrap().split_whitespace().nth(2).unwrap().to_owned()
        };
        assert_eq!(probe("hosts"), "icmp", "{said}");
        (probe("web"), said.contains("note: group web has the service agent but is probed by ICMP"))
    };
    assert_eq!(check(""), ("heartprobe".to_owned(), false));
    assert_eq!(check("probe: icmp, "), ("icmp".to_owned(), true));
}

#[test]
fn more_groups_than_a_monitor_takes_are_refused() {
    let folder = folder();
    let file = folder.path().join("smokeping_prober.yml");
    fs::write(&file, format!("targets:\n{}", "- host: 192.0.2.1\n".repeat(65_537))).unwrap();
    let output = run(&["import", "smokeping-prober", file.to_str().unwrap()]);
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(said.contains("65537 groups, and a monitor takes 65536"), "{said}");
    assert_eq!((output.status.code(), output.stdout.len()), (Some(2), 0));
}
