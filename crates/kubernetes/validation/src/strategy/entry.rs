//! Type-erased strategies, so that one table can hold them all.

use std::marker::PhantomData;

use kube_json::Value;
use kube_model::view::{View, ViewMut};

use super::{Context, Rules, Strategy, Subresource};
use crate::errors::{Errors, Warnings};

/// A strategy in the table of its group.
pub(crate) struct Entry {
    /// The type of the objects that `steps` take, such as `apps.v1.Deployment`. Empty if they take any.
    pub(crate) type_name: &'static str,
    pub(crate) rules: Rules,
    /// Whether the strategy updates only a part of an object. If so, `rules` has only the rules about fields, and the
    /// other rules come from the kind.
    pub(crate) is_part: bool,
    pub(crate) steps: Box<dyn Steps>,
}

/// The functions of a [`Strategy`], on untyped JSON trees. `old` is `None` in a creation.
pub(crate) trait Steps: Send + Sync {
    fn validate(&self, new: &Value, old: Option<&Value>, cx: &Context<'_>, e: &mut Errors);
    fn prepare(&self, new: &mut Value, old: Option<&Value>, cx: &Context<'_>);
    fn warnings(&self, _new: &Value, _old: Option<&Value>, _cx: &Context<'_>, _w: &mut Warnings) {}
    fn defaults(&self, _object: &mut Value) {}
    fn canonicalize(&self, _new: &mut Value) {}
    fn prepare_delete(&self, _object: &mut Value, _cx: &Context<'_>) {}
    fn grace_period(&self, _object: &Value, _asked: Option<i64>) -> Option<i64> {
        None
    }
    fn holds_deletion(&self, _object: &Value) -> bool {
        false
    }
}

pub(crate) fn object<S: Strategy>() -> Entry {
    let steps = Box::new(OfObject::<S>(PhantomData));
    Entry { type_name: <S::Object<'_> as View<'_>>::TYPE, rules: S::RULES, is_part: false, steps }
}

pub(crate) fn subresource<S: Subresource>() -> Entry {
    let rules = Rules::unnamed().resets(S::RESETS).unowned(S::UNOWNED);
    let rules = if S::COUNTS_GENERATION { rules.generation(&[]) } else { rules };
    let steps = Box::new(OfPart::<S>(PhantomData));
    Entry { type_name: <S::Object<'_> as View<'_>>::TYPE, rules, is_part: true, steps }
}

struct OfObject<S>(PhantomData<fn() -> S>);

impl<S: Strategy> Steps for OfObject<S> {
    fn validate(&self, new: &Value, old: Option<&Value>, cx: &Context<'_>, e: &mut Errors) {
        match old {
            None => S::validate_create(View::of(new), cx, e),
            Some(old) => S::validate_update(View::of(new), View::of(old), cx, e),
        }
    }

    fn prepare(&self, new: &mut Value, old: Option<&Value>, cx: &Context<'_>) {
        match old {
            None => S::prepare_create(ViewMut::of(new), cx),
            Some(old) => S::prepare_update(ViewMut::of(new), View::of(old), cx),
        }
    }

    fn warnings(&self, new: &Value, old: Option<&Value>, cx: &Context<'_>, w: &mut Warnings) {
        S::warnings(View::of(new), old.map(View::of), cx, w);
    }

    fn defaults(&self, object: &mut Value) {
        S::defaults(ViewMut::of(object));
    }

    fn canonicalize(&self, new: &mut Value) {
        S::canonicalize(ViewMut::of(new));
    }

    fn prepare_delete(&self, object: &mut Value, cx: &Context<'_>) {
        S::prepare_delete(ViewMut::of(object), cx);
    }

    fn grace_period(&self, object: &Value, asked: Option<i64>) -> Option<i64> {
        S::grace_period(View::of(object), asked)
    }

    fn holds_deletion(&self, object: &Value) -> bool {
        S::holds_deletion(View::of(object))
    }
}

/// A part is never created, only updated. If there is no stored object, the new object is used in its place.
struct OfPart<S>(PhantomData<fn() -> S>);

impl<S: Subresource> Steps for OfPart<S> {
    fn validate(&self, new: &Value, old: Option<&Value>, cx: &Context<'_>, e: &mut Errors) {
        S::validate(View::of(new), View::of(old.unwrap_or(new)), cx, e);
    }

    fn prepare(&self, new: &mut Value, old: Option<&Value>, cx: &Context<'_>) {
        if let Some(old) = old {
            S::prepare(ViewMut::of(new), View::of(old), cx);
        }
    }

    fn warnings(&self, new: &Value, old: Option<&Value>, cx: &Context<'_>, w: &mut Warnings) {
        S::warnings(View::of(new), View::of(old.unwrap_or(new)), cx, w);
    }
}
