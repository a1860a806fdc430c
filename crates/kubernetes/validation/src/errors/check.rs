//! The rules for one field, as a chain: `e.check(container.name()).required().format(Format::DnsLabel)`.

use kube_json::Value;
use kube_model::{
    names::Format,
    quantity::ONE,
    types::Kind,
    view::{IntOrString, Node, Quantity, Text, View},
};

use super::Errors;

/// Rules for a field. Only `required` and `immutable` apply to a nil pointer. Any other absent field has its zero
/// value.
pub(crate) struct Check<'e, 'a> {
    errors: &'e mut Errors,
    field: Node<'a>,
    /// The number of errors before this chain.
    before: usize,
    has_ended: bool,
}

impl Errors {
    /// Begins the rules for a field.
    pub(crate) fn check<'a>(&mut self, field: impl View<'a>) -> Check<'_, 'a> {
        Check { before: self.len(), errors: self, field: field.node(), has_ended: false }
    }
}

impl<'a> Check<'_, 'a> {
    /// Whether no rule has failed.
    pub(crate) fn ok(&self) -> bool {
        self.errors.len() == self.before
    }

    fn applies(&self) -> bool {
        !self.has_ended && !self.field.is_missing()
    }

    fn text(&self) -> &'a str {
        self.field.cast::<Text<'a>>().get()
    }

    /// The value in billionths, so that whole numbers and quantities have the same rules. `None` for strings.
    fn amount(&self) -> Option<i128> {
        match (self.field.field_kind(), self.field.json()) {
            (Kind::Quantity, _) => Some(Quantity::wrap(self.field).get()),
            (_, Value::Null) => Some(0),
            (_, value) => value.as_i64().map(|number| i128::from(number) * ONE),
        }
    }

    fn end_as_required(mut self, is_lacking: bool, detail: &str) -> Self {
        if is_lacking && !self.has_ended {
            self.errors.required(self.field, detail);
            self.has_ended = true;
        }
        self
    }

    /// Ends the chain with an error if the field is not set.
    pub(crate) fn required(self) -> Self {
        self.required_because("")
    }

    pub(crate) fn required_because(self, detail: impl AsRef<str>) -> Self {
        let is_lacking = !self.field.is_set();
        self.end_as_required(is_lacking, detail.as_ref())
    }

    /// Like [`Check::required`], but a pointer to something empty is not enough.
    pub(crate) fn not_empty(self) -> Self {
        let is_lacking = !self.field.is_set() || self.field.is_empty();
        self.end_as_required(is_lacking, "")
    }

    /// Ends the chain if the field is not set.
    pub(crate) fn optional(mut self) -> Self {
        self.has_ended |= !self.field.is_set();
        self
    }

    pub(crate) fn forbidden(self, detail: impl AsRef<str>) -> Self {
        if self.applies() && self.field.is_set() {
            self.errors.forbidden(self.field, detail.as_ref());
        }
        self
    }

    /// Refuses the value unless a condition holds.
    pub(crate) fn that(self, holds: bool, detail: impl AsRef<str>) -> Self {
        if self.applies() && !holds {
            self.errors.invalid(self.field, detail.as_ref());
        }
        self
    }

    pub(crate) fn one_of(self, known: &[&str]) -> Self {
        if self.applies() && !known.contains(&self.text()) {
            self.errors.unsupported(self.field, known);
        }
        self
    }

    pub(crate) fn format(self, format: Format) -> Self {
        if self.applies() {
            format.problems(self.text()).iter().for_each(|problem| self.errors.invalid(self.field, problem));
        }
        self
    }

    fn within(self, min: Option<i64>, max: Option<i64>, detail: impl FnOnce() -> String) -> Self {
        let is_outside = |amount: i128| {
            min.is_some_and(|min| amount < i128::from(min) * ONE)
                || max.is_some_and(|max| amount > i128::from(max) * ONE)
        };
        if self.applies() && self.amount().is_some_and(is_outside) {
            self.that(false, detail())
        } else {
            self
        }
    }

    pub(crate) fn not_negative(self) -> Self {
        self.at_least(0)
    }

    pub(crate) fn positive(self) -> Self {
        let holds = self.amount().is_none_or(|amount| amount > 0);
        self.that(holds, "must be greater than zero")
    }

    pub(crate) fn at_least(self, min: i64) -> Self {
        self.within(Some(min), None, || format!("must be greater than or equal to {min}"))
    }

    pub(crate) fn at_most(self, max: i64) -> Self {
        self.within(None, Some(max), || format!("must be less than or equal to {max}"))
    }

    pub(crate) fn between(self, min: i64, max: i64) -> Self {
        self.within(Some(min), Some(max), || format!("must be between {min} and {max}, inclusive"))
    }

    pub(crate) fn port(self) -> Self {
        self.between(1, u16::MAX.into())
    }

    pub(crate) fn port_or_name(self) -> Self {
        if self.field.json().is_string() { self.format(Format::PortName) } else { self.port() }
    }

    pub(crate) fn count_or_percent(self) -> Self {
        if self.field.json().is_string() { self.format(Format::Percent) } else { self.not_negative() }
    }

    pub(crate) fn at_most_100_percent(self) -> Self {
        let holds = IntOrString::wrap(self.field).percent().is_none_or(|percent| percent <= 100);
        self.that(holds, "must not be greater than 100%")
    }

    pub(crate) fn max_bytes(self, max: usize) -> Self {
        let len = match self.field.field_kind() {
            Kind::Bytes => kube_model::view::Bytes::wrap(self.field).len(),
            _ => self.text().len(),
        };
        if self.applies() && len > max {
            self.errors.too_long(self.field, max);
        }
        self
    }

    /// For lists and maps.
    pub(crate) fn max_items(self, max: usize) -> Self {
        let count = match self.field.json() {
            Value::Array(list) => list.len(),
            Value::Object(map) => map.len(),
            _ => 0,
        };
        if self.applies() && count > max {
            self.errors.too_many(self.field, count, max);
        }
        self
    }

    pub(crate) fn immutable<'b>(self, old: impl View<'b>) -> Self {
        if !self.has_ended && !self.field.same(old.node()) {
            self.errors.invalid(self.field, "field is immutable");
        }
        self
    }

    /// Like [`Check::immutable`], for the newer fields whose error does not show the value.
    pub(crate) fn unchanged<'b>(self, old: impl View<'b>) -> Self {
        if !self.has_ended && !self.field.same(old.node()) {
            self.errors.invalid_value(self.field, Value::Null, "field is immutable");
        }
        self
    }
}
