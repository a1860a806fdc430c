//! The names that the strategy of every kind uses.

#![allow(unused_imports, reason = "a name stays here while no kind uses it")]

pub(crate) use kube_model::{
    clock::Moment,
    names::Format,
    net::{Cidr, parse_ip},
    quantity, release,
    status::Cause,
    view::{
        Bool, BoolMut, Bytes, BytesMut, Float, FloatMut, Int, IntMut, IntOr, IntOrString, IntOrStringMut,
        List, ListMut, Located, Map, MapMut, Node, NodeMut, Path, Quantity, QuantityMut, Shown, Text,
        TextMut, Time, TimeMut, View, ViewMut,
    },
};

pub(crate) use crate::{
    errors::{Check, Errors, Warnings, go_struct, in_order, selector},
    strategy::{Context, Entry, Options, Rules, Strategy, Subresource, object, subresource},
};
