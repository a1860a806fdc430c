//! Config maps, and the data rules that they share with secrets.

use kube_model::api::core_v1::{ConfigMap, ConfigMapMut};

use crate::prelude::*;

/// Maximum size of all values of a config map or secret.
pub(super) const DATA_BYTES_MAX: usize = 1 << 20;

pub(super) struct ConfigMaps;

impl Strategy for ConfigMaps {
    type Object<'a> = ConfigMap<'a>;
    type Mut<'a> = ConfigMapMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain).standard_finalizers();

    fn validate_create(map: ConfigMap<'_>, _: &Context<'_>, e: &mut Errors) {
        let mut size = 0;
        for (key, value) in map.data() {
            e.format(value, key, Format::ConfigKey);
            if map.binary_data().contains(key) {
                e.invalid_value(value, key, "duplicate of key present in binaryData");
            }
            size += value.get().len();
        }
        for (key, value) in map.binary_data() {
            e.format(value, key, Format::ConfigKey);
            size += value.len();
        }
        if size > DATA_BYTES_MAX {
            e.too_long(Path::new("[]"), DATA_BYTES_MAX);
        }
    }

    fn validate_update(map: ConfigMap<'_>, old: ConfigMap<'_>, cx: &Context<'_>, e: &mut Errors) {
        let data =
            [(map.data().node(), old.data().node()), (map.binary_data().node(), old.binary_data().node())];
        keep_if_immutable(map.immutable(), old.immutable(), &data, e);
        Self::validate_create(map, cx, e);
    }
}

/// Once `immutable` is true, it must stay true, and the data must not change.
pub(super) fn keep_if_immutable(
    flag: Bool<'_>,
    old: Bool<'_>,
    data: &[(Node<'_>, Node<'_>)],
    e: &mut Errors,
) {
    if !old.get() {
        return;
    }
    for (field, _) in
        [(flag.node(), old.node())].iter().chain(data).filter(|(now, before)| !now.same(*before))
    {
        e.forbidden(*field, "field is immutable when `immutable` is set");
    }
}
