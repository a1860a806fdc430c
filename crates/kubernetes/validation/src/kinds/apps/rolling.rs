//! How many pods a rolling update may take away or add.

use crate::prelude::*;

/// Whether a number or a percentage is zero. A text that is neither counts as zero.
pub(super) fn is_zero(amount: IntOrString<'_>) -> bool {
    amount.int().or(amount.percent()).or_else(|| amount.text()?.parse().ok()).unwrap_or_default() == 0
}

/// Only the `RollingUpdate` strategy has defaults, but both amounts are always written.
pub(super) fn default_amount(mut amount: IntOrStringMut<'_>, is_rolling: bool, default: kube_json::Value) {
    if !amount.is_set() {
        amount.set_json(if is_rolling { default } else { 0.into() });
    }
}
