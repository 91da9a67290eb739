//! Texts with placeholders, in the language of Jinja2.

use minijinja::{
    Environment, Error, ErrorKind, State, UndefinedBehavior, Value,
    syntax::SyntaxConfig,
    value::{Kwargs, Rest, ValueOrKwargs, from_args},
};

use crate::ActionError;

/// How many steps it may take for each target that it is about, and at least for ten: far more than any needs, but a loop without
/// an end does not hold up the monitor.
const STEPS_PER_TARGET: u64 = 10_000;

const FILTERS: &str = "https://docs.rs/minijinja/latest/minijinja/filters/ for the filters";

/// A template with valid syntax.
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
        let rendered = self.render_with(UndefinedBehavior::Strict, values.into(), targets);
        rendered.map_err(ActionError::Template)
    }

    /// Fills in a page, in which a missing name is empty. A gap in a file, or in an order for one
    /// host, would do harm.
    pub(crate) fn render_page(&self, values: impl Into<Value>) -> Result<String, Error> {
        self.render_with(UndefinedBehavior::Chainable, values.into(), 1)
    }

    fn render_with(
        &self,
        missing: UndefinedBehavior,
        values: Value,
        targets: usize,
    ) -> Result<String, Error> {
        let mut environment = environment();
        environment.set_undefined_behavior(missing);
        environment.set_fuel(Some(STEPS_PER_TARGET * targets.max(10) as u64));
        environment.render_str(&self.0, values)
    }

    /// Tries it on sample values. An error that the real values may not have is left to them.
    ///
    /// # Errors
    /// If it calls something that does not exist, or with the wrong arguments.
    pub(crate) fn check(&self, sample: impl Into<Value>) -> Result<(), String> {
        // A label that the sample lacks must not hide what follows it.
        match self.render_page(sample) {
            Err(error) if fails_with_any_values(&error) => {
                Err(format!("invalid template: {error}; see {FILTERS}"))
            }
            _ => Ok(()),
        }
    }

    /// Returns the names that it takes from its values.
    pub(crate) fn names(&self) -> Vec<String> {
        let environment = environment();
        let template = environment.template_from_str(&self.0);
        let mut names = template.map_or_default(|template| template.undeclared_variables(false));
        for (function, _) in environment.globals() {
            names.remove(function);
        }
        let mut names = Vec::from_iter(names);
        names.sort_unstable();
        names
    }
}

fn fails_with_any_values(error: &Error) -> bool {
    let is_of_missing_value = |detail: &str| {
        let kind = detail.split(' ').next();
        matches!(kind, Some("undefined" | "none"))
    };
    match error.kind() {
        ErrorKind::UnknownFilter
        | ErrorKind::UnknownTest
        | ErrorKind::UnknownFunction
        | ErrorKind::MissingArgument
        | ErrorKind::TooManyArguments => true,
        ErrorKind::UnknownMethod => !error.detail().is_some_and(is_of_missing_value),
        _ => false,
    }
}

/// Jinja's `truncate` also takes its arguments by position, as in `truncate(160)`.
fn truncate(
    state: &mut State,
    text: &Value,
    arguments: Rest<ValueOrKwargs>,
) -> Result<Value, Error> {
    let arguments = arguments.into_values();
    let (positional, named): (&[Value], Kwargs) = from_args(&arguments)?;
    let names = ["length", "killwords", "end", "leeway"];
    let mut all: Vec<_> = names.into_iter().zip(positional.iter().cloned()).collect();
    for name in named.args() {
        all.push((name, named.get(name)?));
    }
    minijinja_contrib::filters::truncate(state, text, Kwargs::from_iter(all))
}

fn environment<'source>() -> Environment<'source> {
    let mut environment = Environment::new();
    // A line that has only a tag leaves no empty line behind.
    let mut syntax = SyntaxConfig::builder();
    syntax.trim_blocks(true).lstrip_blocks(true).keep_trailing_newline(true);
    if let Ok(syntax) = syntax.build() {
        environment.set_syntax(syntax);
    }
    environment.add_filter("truncate", truncate);
    environment.set_unknown_method_callback(minijinja_contrib::pycompat::unknown_method_callback);
    environment.add_function("fail", |message: String| -> Result<Value, Error> {
        Err(Error::new(ErrorKind::InvalidOperation, message))
    });
    environment
}

#[cfg(test)]
mod tests {
    use minijinja::context;

    use super::*;

    fn values() -> Value {
        context! { cause => "web-1 & web-2 are down", labels => context! { site => "fra" } }
    }

    /// The results are those of Jinja 3.1, except that it prints a chain of missing names only
    /// with `ChainableUndefined`.
    #[test]
    fn message_is_rendered_as_by_jinja() {
        for (source, expected) in [
            ("[{{ labels.rack }}] {{ labels.site }}", "[] fra"),
            ("{{ incident.evidence.parent }}", ""),
            ("{{ cause | truncate(16) }}", "web-1 &..."),
            ("{{ cause | truncate(9, true, '!', leeway=0) }}", "web-1 & !"),
            ("{{ cause | truncate(length=160) }}", "web-1 & web-2 are down"),
            ("text={{ cause | urlencode }}", "text=web-1%20%26%20web-2%20are%20down"),
            (r#"{{ labels.get("team", "ops") }}"#, "ops"),
        ] {
            let template = Template::parse(source).unwrap();
            assert_eq!(template.check(values()), Ok(()), "{source}");
            assert_eq!(template.render_page(values()).unwrap(), expected, "{source}");
        }
        assert!(Template::parse("{{ labels.rack }}").unwrap().render(values(), 1).is_err());
    }

    #[test]
    fn check_refuses_only_what_no_values_can_mend() {
        let check = |source| Template::parse(source).unwrap().check(values());
        for source in [
            "{{ labels.rack }}{{ cause | trunkate }}",
            "{{ cause is wrong }}",
            "{{ cause | replace }}",
            "{{ shorten(cause) }}",
            "{{ cause.shorten() }}",
            "{{ cause | truncate(size=3) }}",
        ] {
            assert!(check(source).is_err(), "{source}");
        }
        for source in ["{{ labels.rack.upper() }}", "{{ labels.weight + 1 }}", "{{ fail('no') }}"] {
            assert_eq!(check(source), Ok(()), "{source}");
        }
    }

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
