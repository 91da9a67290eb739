//! The key `query_response`. Errors do not repeat what a step sends.

use std::sync::Arc;

use heartprobe_fleet::{Expectation, LinePattern, Step};
use heartprobe_yaml::{Field, keys};

keys!(StepKeys: expect, expect_bytes, send, starttls);

/// The most steps of a dialogue.
const MAX_STEPS: usize = 100;

/// The longest value of `send` or `expect_bytes`, bytes.
const MAX_LENGTH: usize = 16 << 10;

/// Reads the value of `query_response`.
pub fn read(field: &Field<'_>) -> Option<Arc<[Step]>> {
    let mut has_tls = false;
    let steps = field.list(|item| {
        let step = read_step(item)?;
        if step.starts_tls && std::mem::replace(&mut has_tls, true) {
            return item.refuse("an earlier step has started TLS; remove one starttls");
        }
        Some(step)
    });
    if steps.len() > MAX_STEPS {
        return field.refuse(format!("more than {MAX_STEPS} steps; remove some"));
    }
    Some(steps.into())
}

fn read_step(field: &Field<'_>) -> Option<Step> {
    // In `{send: AUTH a, b}` a part of the secret is a key, which the usual error would repeat.
    if field.entries().iter().any(|entry| !StepKeys::NAMES.contains(&&*entry.key)) {
        let what = "a step has only the keys expect, expect_bytes, send and starttls; correct \
                    the key, or put its value in quotes";
        return field.refuse(what);
    }
    let problems = field.problems.len();
    let keys = StepKeys::read(field)?;
    if keys.expect.is_given() {
        keys.expect_bytes.forbid("expect and expect_bytes are both set; give each its own step");
    }
    let line = read_pattern(&keys.expect).map(Expectation::Line);
    let step = Step {
        expect: line.or(read_bytes(&keys.expect_bytes).map(Expectation::Bytes)),
        send: read_bytes(&keys.send).unwrap_or_default(),
        starts_tls: keys.starttls.switch().unwrap_or(false),
    };
    if let Some(Expectation::Line(pattern)) = &step.expect
        && !pattern.has_groups_of(&step.send)
    {
        keys.send.report("a $ stands for a group that expect lacks; write $$ for a dollar sign");
    }
    if step.send.ends_with(br"\r") || step.send.ends_with(br"\r\n") {
        keys.send.report(r"\r is a carriage return only in double quotes; use those");
    }
    if step == Step::default() && field.problems.len() == problems {
        return field.refuse("the step does nothing; give it expect, send or starttls: true");
    }
    Some(step)
}

fn read_pattern(field: &Field<'_>) -> Option<LinePattern> {
    let text = field.text()?.trim_end_matches('$');
    if text.ends_with('\n') || text.ends_with(r"\r\n") {
        return field.refuse(r"a line is matched without its end; remove \r\n");
    }
    field.parse(LinePattern::new)
}

/// Reads text or `!!binary`; `None` if it is empty.
fn read_bytes(field: &Field<'_>) -> Option<Box<[u8]>> {
    match field.bytes()? {
        [] => None,
        long if long.len() > MAX_LENGTH => field.refuse("it is longer than 16 KiB; shorten it"),
        bytes => Some(bytes.into()),
    }
}
