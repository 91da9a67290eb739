//! Texts with placeholders, in the language of Jinja2.

use minijinja::{Environment, Error, ErrorKind, UndefinedBehavior, Value, syntax::SyntaxConfig};

use crate::ActionError;

/// How many steps it may take for each target that it is about, and at least for ten: far more than any needs, but a loop without
/// an end does not hold up the monitor.
const STEPS_PER_TARGET: u64 = 10_000;

/// A template that has been checked. A name that it uses and that does not exist is an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template(Box<str>);

impl Template {
    /// Reads a template.
    ///
    /// # Errors
    /// If its syntax is wrong.
    pub fn parse(source: &str) -> Result<Self, String> {
        let checked = environment().template_from_str(source).map(drop);
        checked.map_err(|error| format!("invalid template: {error}"))?;
        Ok(Self(source.into()))
    }

    /// Fills it in with values about this many targets.
    ///
    /// # Errors
    /// If it uses a value that does not exist, or in a way that makes no sense, or takes too many steps.
    pub fn render(&self, values: impl Into<Value>, targets: usize) -> Result<String, ActionError> {
        let mut environment = environment();
        environment.set_fuel(Some(STEPS_PER_TARGET * targets.max(10) as u64));
        let rendered = environment.render_str(&self.0, values);
        rendered.map_err(ActionError::Template)
    }
}

fn environment<'source>() -> Environment<'source> {
    let mut environment = Environment::new();
    // A line that has only a tag leaves no empty line behind.
    let mut syntax = SyntaxConfig::builder();
    syntax.trim_blocks(true).lstrip_blocks(true).keep_trailing_newline(true);
    if let Ok(syntax) = syntax.build() {
        environment.set_syntax(syntax);
    }
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.add_function("fail", |message: String| -> Result<Value, Error> {
        Err(Error::new(ErrorKind::InvalidOperation, message))
    });
    environment
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_loop_is_an_error() {
        let loops =
            "{% for a in range(99999) %}{% for b in range(99999) %}{% endfor %}{% endfor %}";
        let template = Template::parse(loops).unwrap();
        let error = template.render((), 1).unwrap_err().to_string();
        assert!(error.contains("out of fuel"), "{error}");
        let short = "{% for a in range(1000) %}{{ a }}{% endfor %}";
        let text = Template::parse(short).unwrap().render((), 1).unwrap();
        assert!(text.ends_with("999"));
    }
}
