//! Writes a tree as a literal.

/// Builds a [`Value`](crate::Value) from JSON. An expression in the place of a value is copied by
/// [`ToValue`](crate::ToValue). A name is a literal, a variable, or an expression in parentheses.
///
/// ```
/// let (name, replicas) = ("app", 2);
/// let object = kube_json::json!({"labels": {name: "web"}, "counts": [replicas + 1, null]});
/// assert_eq!(object.to_string(), r#"{"counts":[3,null],"labels":{"app":"web"}}"#);
/// ```
#[macro_export]
macro_rules! json {
    (null) => { $crate::Value::Null };
    ([$($elements:tt)*]) => { $crate::Value::Array($crate::json_elements!([] $($elements)*)) };
    ({}) => { $crate::Value::Object($crate::Map::new()) };
    ({$($members:tt)+}) => { $crate::Value::Object($crate::Map::from_iter($crate::json_members!([] $($members)+))) };
    ($value:expr) => { $crate::ToValue::to_value(&$value) };
}

/// Moves one element after the other into the brackets. An element of one token may be JSON; a longer one is Rust.
#[doc(hidden)]
#[macro_export]
macro_rules! json_elements {
    ([$($done:expr,)*]) => { ::std::vec![$($done),*] };
    ([$($done:expr,)*] $value:tt $(, $($rest:tt)*)?) => {
        $crate::json_elements!([$($done,)* $crate::json!($value),] $($($rest)*)?)
    };
    ([$($done:expr,)*] $value:expr $(, $($rest:tt)*)?) => {
        $crate::json_elements!([$($done,)* $crate::ToValue::to_value(&$value),] $($($rest)*)?)
    };
}

/// Like `json_elements`, for the members of an object.
#[doc(hidden)]
#[macro_export]
macro_rules! json_members {
    ([$($done:expr,)*]) => { [$($done),*] };
    ([$($done:expr,)*] $name:tt: $value:tt $(, $($rest:tt)*)?) => {
        $crate::json_members!([$($done,)* ($crate::Key::new(&$name), $crate::json!($value)),] $($($rest)*)?)
    };
    ([$($done:expr,)*] $name:tt: $value:expr $(, $($rest:tt)*)?) => {
        $crate::json_members!([$($done,)* ($crate::Key::new(&$name), $crate::ToValue::to_value(&$value)),] $($($rest)*)?)
    };
}
