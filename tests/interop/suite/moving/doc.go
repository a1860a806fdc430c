// Package moving tests the ways from other servers to Mainstay: `mainstay trial`, `migrate from`,
// and what `migrate check` says about clients and about a rollback.
package moving
