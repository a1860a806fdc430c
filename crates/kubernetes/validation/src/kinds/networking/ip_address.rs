//! IP addresses: each records that the address in its name is in use.

use kube_model::api::networking_v1::{IPAddress, IPAddressMut};

use super::reference;
use crate::prelude::*;

pub(super) struct IpAddresses;

impl Strategy for IpAddresses {
    type Object<'a> = IPAddress<'a>;
    type Mut<'a> = IPAddressMut<'a>;
    const RULES: Rules = Rules::named(Format::Ip).standard_finalizers();

    fn validate_create(address: IPAddress<'_>, _: &Context<'_>, e: &mut Errors) {
        let parent = address.spec().parent_ref();
        if e.check(parent).required().ok() {
            reference::validate(parent.group(), parent.resource(), parent.name(), e);
            e.check(parent.namespace()).format(Format::PathSegment);
        }
    }

    fn validate_update(address: IPAddress<'_>, old: IPAddress<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(address, cx, e);
        e.check(address.spec().parent_ref()).unchanged(old.spec().parent_ref());
    }
}
