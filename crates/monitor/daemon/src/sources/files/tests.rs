use std::{fs, os::unix::fs::symlink, path::PathBuf, time::Duration};

use heartprobe_config as config;
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};

use super::*;

/// Files of a group in a folder, followed.
struct Followed {
    folder: TempDir,
    wanted: Vec<Arc<TargetSource>>,
    files: Files,
}

impl Followed {
    async fn new(write: impl FnOnce(&Path)) -> Self {
        let folder = tempfile::tempdir().unwrap();
        write(folder.path());
        let config = folder.path().join("hp.yml");
        // Whatever is noticed is noticed without it.
        let text =
            "groups: [{name: a, file_sd_configs: [{files: ['t/*.yml'], refresh_interval: 1h}]}]";
        fs::write(&config, text).unwrap();
        let wanted = config::load(&config, &[]).unwrap().sources;
        let files = follow(&wanted, folder.path()).await;
        Self { folder, wanted, files }
    }

    fn path(&self, file: &str) -> PathBuf {
        self.folder.path().join("t").join(file)
    }

    /// Waits until the files list as many sets of targets as this.
    async fn until(&mut self, what: &str, sets: usize) {
        let count = |files: &Files, wanted: &[Arc<TargetSource>]| {
            let listed = files.listed(wanted, &Fleet::default(), &Listed::default()).lists;
            listed.iter().map(|(_, listing)| listing.count()).sum::<usize>()
        };
        let deadline = Instant::now() + Duration::from_secs(20);
        while count(&self.files, &self.wanted) != sets {
            let changed = timeout_at(deadline.into(), self.files.changed()).await;
            changed.unwrap_or_else(|_| panic!("{what}: not noticed")).unwrap();
        }
    }
}

/// Follows these sources as a monitor does that has just started.
async fn follow(wanted: &[Arc<TargetSource>], folder: &Path) -> Files {
    let mut files = Files::start(Arc::default(), &folder.join("saved"), wanted);
    files.first(Instant::now() + Duration::from_secs(20)).await;
    files
}

/// Returns the sorted names of the files that are kept for the next start.
fn saved_names(folder: &Path) -> Vec<String> {
    let files = fs::read_dir(folder.join("saved")).into_iter().flatten().flatten();
    let mut names: Vec<_> = files.map(|file| file.file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// Waits until the folder has so many lists, a record for each of so many sources, and no other file.
async fn until_saved(folder: &Path, lists: usize, sources: usize) {
    let start = Instant::now();
    loop {
        let names = saved_names(folder);
        let count = |end| names.iter().filter(|name| name.ends_with(end)).count();
        if count(".json") == lists && count(".emptied") == sources && names.len() == lists + sources
        {
            return;
        }
        assert!(start.elapsed() < Duration::from_secs(20), "{names:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn targets(count: usize) -> String {
    let hosts = (0..count).map(|host| format!("192.0.2.{host}"));
    format!("- targets: [{}]", hosts.collect::<Vec<_>>().join(", "))
}

#[tokio::test]
async fn changes_of_a_file_are_noticed() {
    let mut followed = Followed::new(|folder| fs::create_dir(folder.join("t")).unwrap()).await;
    let one = followed.path("one.yml");
    fs::write(&one, targets(1)).unwrap();
    followed.until("a new file", 1).await;
    fs::write(&one, targets(3)).unwrap();
    followed.until("other content", 3).await;

    fs::write(&one, "- targets: [").unwrap();
    fs::write(followed.path("two.yml"), targets(2)).unwrap();
    followed.until("another file, and the broken one keeps its targets", 5).await;
    let new = followed.path("new");
    fs::write(&new, targets(7)).unwrap();
    fs::rename(new, &one).unwrap();
    followed.until("a file that is replaced", 9).await;
    fs::write(&one, "").unwrap();
    fs::remove_file(followed.path("two.yml")).unwrap();
    followed.until("a file that is gone, and an empty one is broken", 7).await;
    fs::write(&one, "[]").unwrap();
    followed.until("an empty list", 0).await;
}

#[tokio::test]
async fn last_list_of_a_broken_file_outlives_a_restart() {
    let mut followed = Followed::new(|folder| {
        fs::create_dir(folder.join("t")).unwrap();
        fs::write(folder.join("t/one.yml"), targets(2)).unwrap();
        fs::write(folder.join("t/two.yml"), targets(3)).unwrap();
    })
    .await;
    until_saved(followed.folder.path(), 2, 1).await;
    fs::remove_file(followed.path("two.yml")).unwrap();
    until_saved(followed.folder.path(), 1, 1).await;
    for broken in ["x: [", ""] {
        fs::write(followed.path("one.yml"), broken).unwrap();
        fs::write(followed.path("two.yml"), broken).unwrap();
        followed.files = follow(&followed.wanted, followed.folder.path()).await;
        followed.until("only the file that stayed", 2).await;
    }
    fs::write(followed.path("one.yml"), targets(4)).unwrap();
    followed.until("it is mended", 4).await;
}

#[tokio::test]
async fn file_removed_before_a_start_has_no_targets() {
    let mut followed = Followed::new(|folder| {
        fs::create_dir(folder.join("t")).unwrap();
        fs::write(folder.join("t/one.yml"), targets(1)).unwrap();
        fs::write(folder.join("t/two.yml"), targets(2)).unwrap();
    })
    .await;
    until_saved(followed.folder.path(), 2, 1).await;
    // What the next monitor finds: the threads of this one go on.
    let start = async |wanted: &[Arc<TargetSource>]| {
        let next = tempfile::tempdir().unwrap();
        fs::create_dir(next.path().join("saved")).unwrap();
        for list in fs::read_dir(followed.folder.path().join("saved")).unwrap() {
            let list = list.unwrap();
            let copy = next.path().join("saved").join(list.file_name());
            fs::copy(list.path(), copy).unwrap();
        }
        let files = follow(wanted, next.path()).await;
        (next, files)
    };
    let (next, _files) = start(&[]).await;
    until_saved(next.path(), 0, 0).await;

    fs::rename(followed.path("one.yml"), followed.folder.path().join("gone")).unwrap();
    let (next, files) = start(&followed.wanted).await;
    until_saved(next.path(), 1, 1).await;
    fs::write(followed.path("one.yml"), "- targets: [").unwrap();
    fs::write(followed.path("three.yml"), targets(3)).unwrap();
    followed.files = files;
    followed.until("a broken file in its place has no targets", 5).await;
}

#[tokio::test]
async fn source_that_a_reload_removes_leaves_no_files() {
    let mut followed = Followed::new(|folder| {
        fs::create_dir(folder.join("t")).unwrap();
        fs::write(folder.join("t/one.yml"), targets(1)).unwrap();
    })
    .await;
    let folder = followed.folder.path();
    let text = "groups: [{name: b, file_sd_configs: [{files: [t/one.yml]}]}]";
    fs::write(folder.join("hp.yml"), text).unwrap();
    let other = config::load(&folder.join("hp.yml"), &[]).unwrap().sources;
    until_saved(folder, 1, 1).await;
    let before = saved_names(folder);
    let both = [&*followed.wanted, &*other].concat();
    followed.files.follow(&both);
    until_saved(folder, 2, 2).await;
    followed.files.follow(&followed.wanted);
    until_saved(folder, 1, 1).await;
    assert_eq!(saved_names(folder), before);
}

/// Neither the beginning of a list, nor its brief absence, nor a stray file is ever delivered.
#[tokio::test]
async fn list_counts_once_it_is_complete() {
    let mut followed = Followed::new(|folder| {
        fs::create_dir(folder.join("t")).unwrap();
        fs::write(folder.join("t/one.yml"), targets(4)).unwrap();
    })
    .await;
    followed.until("the first list", 4).await;
    let one = followed.path("one.yml");
    fs::write(followed.path(".ansible_tmpx1one.yml"), targets(9)).unwrap();
    fs::remove_file(&one).unwrap();
    let mut text = "- targets:\n".to_owned();
    for host in 0..5 {
        tokio::time::sleep(Duration::from_millis(200)).await;
        text = format!("{text}  - 192.0.2.{host}\n");
        fs::write(&one, &text).unwrap();
    }
    assert!(!followed.files.changes.has_changed().unwrap());
    followed.until("the whole list", 5).await;
}

#[tokio::test]
async fn file_that_never_had_a_target_leaves_its_group_complete() {
    let mut followed = Followed::new(|folder| {
        fs::create_dir(folder.join("t")).unwrap();
        fs::write(folder.join("t/fra.yml"), targets(2)).unwrap();
        fs::write(folder.join("t/ams.yml"), "# Not built yet.\n").unwrap();
    })
    .await;
    let is_complete = |followed: &Followed| {
        let listed = followed.files.listed(&followed.wanted, &Fleet::default(), &Listed::default());
        listed.unread.is_empty()
    };
    assert!(is_complete(&followed));

    // A broken file, or an empty one alone, may have had the hosts of a load balancer.
    for (file, text, expected) in
        [("lon.yml", "", true), ("lon.yml", "- targets: [", false), ("fra.yml", "", false)]
    {
        let _ = fs::remove_file(followed.path("lon.yml"));
        fs::write(followed.path(file), text).unwrap();
        let new_storage = tempfile::tempdir().unwrap();
        followed.files = follow(&followed.wanted, new_storage.path()).await;
        assert_eq!(is_complete(&followed), expected, "{file}: {text:?}");
    }
}

/// As Kubernetes changes the files of a ConfigMap.
#[tokio::test]
async fn changed_symlink_is_noticed() {
    let mut followed = Followed::new(|folder| {
        for (version, count) in [("t/v1", 1), ("t/v2", 2)] {
            fs::create_dir_all(folder.join(version)).unwrap();
            fs::write(folder.join(version).join("one.yml"), targets(count)).unwrap();
        }
        symlink("v1", folder.join("t/data")).unwrap();
        symlink("data/one.yml", folder.join("t/one.yml")).unwrap();
    })
    .await;
    followed.until("the first version", 1).await;
    symlink("v2", followed.path("new")).unwrap();
    fs::rename(followed.path("new"), followed.path("data")).unwrap();
    followed.until("the second version", 2).await;
}

/// Answers each request with what `answer` holds, or not at all.
async fn list_server(answer: Arc<Mutex<Option<String>>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/targets", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 1000];
            let _ = stream.read(&mut request).await;
            let body = answer.lock().unwrap().clone();
            if let Some(body) = body {
                let head =
                    format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
                let answer = format!("HTTP/1.1 200 OK\r\n{head}\r\n\r\n{body}");
                let _ = stream.write_all(answer.as_bytes()).await;
            }
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn last_list_of_a_web_server_outlives_a_restart() {
    let answer =
        Arc::new(Mutex::new(Some(r#"[{"targets": ["192.0.2.1", "192.0.2.2"]}]"#.to_owned())));
    let url = list_server(answer.clone()).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("hp.yml");
    let text =
        format!("groups: [{{name: a, http_sd_configs: [{{url: '{url}', refresh_interval: 1s}}]}}]");
    fs::write(&file, text).unwrap();
    let wanted = config::load(&file, &[]).unwrap().sources;
    let follow = || async {
        let files = follow(&wanted, folder.path()).await;
        let listed = files.listed(&wanted, &Fleet::default(), &Listed::default()).lists;
        let targets = listed.iter().map(|(_, listing)| listing.count()).sum();
        (files, targets)
    };
    assert_eq!(follow().await.1, 2);
    until_saved(folder.path(), 1, 1).await;
    // From now on the server closes each connection.
    *answer.lock().unwrap() = None;
    let (mut files, targets): (_, usize) = follow().await;
    assert_eq!(targets, 2);
    *answer.lock().unwrap() = Some("[{targets: [192.0.2.3]}]".to_owned());
    let source = wanted[0].clone();
    let url = Path::new("url");
    let read = tokio::task::spawn_blocking(move || source.read(url, &source.text(url)));
    let error = read.await.unwrap().unwrap_err().to_string();
    assert_eq!(error, "url:1:3: not JSON: key must be a string");
    *answer.lock().unwrap() = Some("[]".to_owned());
    let changed = timeout_at((Instant::now() + Duration::from_secs(20)).into(), files.changed());
    changed.await.expect("the next answer counts").unwrap();
    assert_eq!(files.listed(&wanted, &Fleet::default(), &Listed::default()).lists[0].1.count(), 0);
}
