//! What other programs accept, but a configuration cannot have.

use std::path::Path;

use heartprobe_config as config;
use heartprobe_yaml::problem::Problems;

/// How often a configuration is checked. Each time a limited number of problems is found, and some hide others.
const MAX_ROUNDS: usize = 20;

/// Turns lines that `check-config` refuses into comments that say why. Each setting and each item of a list must have a line of its
/// own. Returns the configuration with the problems that are left.
pub fn comment_refused(config: &str) -> (String, Problems) {
    let mut lines: Vec<_> = config.lines().map(str::to_owned).collect();
    let mut round = 1;
    loop {
        let text = lines.join("\n") + "\n";
        let mut problems = Problems::new(Path::new("stdout"));
        config::parse(text.as_bytes(), Path::new(""), &[], &mut problems);
        let mut is_changed = false;
        for (place, problem) in problems.iter() {
            let index = (place.line as usize).checked_sub(1);
            let line = index.and_then(|index| lines.get_mut(index));
            if let Some(line) = line.filter(|line| can_be_left_out(line)) {
                let written = line.trim_start_matches([' ', '-']);
                *line = format!("    # not imported: {written}: {}", problem.message);
                is_changed = true;
            }
        }
        if !is_changed || round == MAX_ROUNDS {
            return (text, problems);
        }
        round += 1;
    }
}

/// Returns whether a line is a setting of a group or an item of its lists.
fn can_be_left_out(line: &str) -> bool {
    line.starts_with("    ") && !line.trim_start().starts_with('#') && !line.ends_with(':')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_lines_become_comments() {
        let config = "groups:
  - name: a
    interval: 1ms
    dns_sd_configs:
      - {names: [a.example], type: B}
    targets:
      - 192.0.2.0/30
      - 192.0.2.1
      - 192.0.2.9
";
        let (text, problems) = comment_refused(config);
        assert_eq!(problems.len(), 0, "{text}");
        let left: Vec<_> = text.lines().filter(|line| !line.contains('#')).collect();
        let kept = [0, 1, 3, 5, 6, 8].map(|line| config.lines().nth(line).unwrap());
        assert_eq!(left, kept);
        assert!(
            text.contains("# not imported: 192.0.2.1: groups[0].targets[1]: duplicate"),
            "{text}"
        );
    }

    #[test]
    fn other_problems_are_returned() {
        let (text, problems) = comment_refused("groups:\n  - name: ''\n    targets: [192.0.2.1]\n");
        assert!(text.contains("name: ''") && problems.len() == 1, "{text}");
    }
}
