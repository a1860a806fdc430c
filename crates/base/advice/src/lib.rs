//! Remedies for users, and the commands in them. Users paste a command without reading it, so it must reach the cluster that
//! it is about. A [`Command`] and an [`Advice`] therefore have no `Display`: they become text only together with a [`Cluster`].
//!
//! ```
//! use advice::{Cluster, advice, mainstay};
//!
//! let name = "db3";
//! let remedy = advice!("start {name}, or run `{}`", mainstay!("member remove {name}"));
//! let staging = Cluster::default().with_flag("context", "staging");
//! assert_eq!(remedy.render(&staging), "start db3, or run `mainstay --context=staging member remove db3`");
//! ```

mod command;
mod text;

pub use command::{Cluster, Command, printable};
pub use text::{Advice, Builder};

/// A [`Command`], from what follows `mainstay` on its command line. It takes the arguments of `format!`; the caller quotes
/// them for a shell.
#[macro_export]
macro_rules! mainstay {
    ($($format:tt)+) => {
        $crate::Command::new(::std::fmt::format(format_args!($($format)+)))
    };
}

/// Like [`mainstay!`], as a `String`, for a command that [needs no cluster](Command::needs_cluster).
#[macro_export]
macro_rules! local {
    ($($format:tt)+) => {
        $crate::mainstay!($($format)+).render(&$crate::Cluster::default())
    };
}

/// An [`Advice`], like `format!`. Names in the braces are text. Each `{}` takes a [`Command`], an [`Advice`], or a string.
#[macro_export]
macro_rules! advice {
    ($text:literal $(, $part:expr)* $(,)?) => {{
        let builder = $crate::Builder::default();
        builder.build(format_args!($text $(, builder.part($part))*))
    }};
}
