// Package service tests with real processes that the store serves while a quorum is well: beside slow
// readers, within a memory limit, and through short outages. It also tests that a cluster that was
// created again leaves the earlier one alone.
package service
