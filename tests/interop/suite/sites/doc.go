// Package sites tests the choice of the leader among members at different sites, and the gate for
// restarts. Each test runs in its own network namespace, where every member has its own address.
package sites
