//! Checks whether the names in a configuration resolve.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    time::Duration,
};

use futures_util::{StreamExt, stream};
use heartprobe_config::{Config, ConfiguredTarget, ReadList, TargetHost};
use heartprobe_net::resolve::{AT_ONCE, LookupResult, System, Unresolved, summary};
use heartprobe_os::program::runtime;
use heartprobe_values::egress::AddressFamily;
use heartprobe_yaml::problem::{Errors, Place};
use tokio::time::{Instant, timeout_at};

/// How long to wait for DNS if it answers nothing.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Looks up every name in a configuration from this file, and in its lists of targets.
///
/// # Errors
/// A line for each name without an address, and one for all names without an answer from DNS.
pub fn check(config: &Config, file: &Path, lists: &[ReadList]) -> anyhow::Result<()> {
    let of_file = |(file, targets)| config.names(targets).map(move |name| (file, name));
    let listed = lists.iter().map(|list| (&*list.file, &*list.targets));
    let files = [(file, &*config.targets)].into_iter().chain(listed);
    let names: Vec<(&Path, (&str, Place))> = files.clone().flat_map(of_file).collect();
    let runtime = runtime()?;
    let answers = runtime.block_on(look_up(names.iter().map(|(_, (name, _))| *name).collect()));
    // A lookup that hangs is not waited for.
    runtime.shutdown_background();

    let failures: BTreeMap<_, _> =
        answers.iter().filter_map(|(&name, answer)| Some((name, answer.as_ref().err()?))).collect();
    let is_answer = |failure: &Unresolved| !matches!(failure, Unresolved::NoAnswer(_));
    let mut lines: Vec<String> = names
        .iter()
        .filter_map(|&(file, (name, Place { line, column }))| {
            let failure = failures.get(name).filter(|failure| is_answer(failure))?;
            let file = file.display();
            Some(format!("{file}:{line}:{column}: target {name}: {failure}"))
        })
        .collect();
    for (file, targets) in files {
        lines.extend(
            targets.iter().filter_map(|target| lacks_family(config, file, target, &answers)),
        );
    }
    let silent = || failures.iter().filter(|(_, failure)| !is_answer(failure));
    if silent().next().is_some() {
        lines.push(format!(
            "{} names not checked: {}; --no-dns skips this check",
            silent().count(),
            summary(silent().map(|(name, failure)| (*name, *failure)))
        ));
    }
    if lines.is_empty() { Ok(()) } else { Err(Errors(lines).into()) }
}

/// Returns the error for a target whose name has addresses, but none of the family that its group asks for.
fn lacks_family(
    config: &Config,
    file: &Path,
    target: &ConfiguredTarget,
    answers: &BTreeMap<&str, LookupResult>,
) -> Option<String> {
    let TargetHost::Name(name) = &target.host else {
        return None;
    };
    let class = &config.classes[target.class.get()];
    let found = answers
        .get(&**name)?
        .as_ref()
        .ok()
        .filter(|found| class.pinged && found.doubt.is_none())?;
    let is_lacking = !found.addresses.iter().any(|&ip| class.family.admits(ip));
    let record = if class.family == AddressFamily::Ipv4 { "A" } else { "AAAA" };
    let file = file.display();
    let Place { line, column } = target.place;
    is_lacking.then(|| format!("{file}:{line}:{column}: target {name}: no {record} record, which address_family or source_address demands"))
}

/// Returns the answer for each name.
async fn look_up(names: BTreeSet<&str>) -> BTreeMap<&str, LookupResult> {
    let system = System::read();
    let mut answers: BTreeMap<_, _> =
        names.iter().map(|&name| (name, Err(system.silent()))).collect();
    let mut lookups = stream::iter(names)
        .map(|name| {
            let system = &system;
            async move { (name, system.look_up(name).await) }
        })
        .buffer_unordered(AT_ONCE);
    let mut deadline = Instant::now() + LOOKUP_TIMEOUT;
    while let Ok(Some((name, answer))) = timeout_at(deadline, lookups.next()).await {
        if !matches!(answer, Err(Unresolved::NoAnswer(_))) {
            deadline = Instant::now() + LOOKUP_TIMEOUT;
        }
        answers.insert(name, answer);
    }
    answers
}
