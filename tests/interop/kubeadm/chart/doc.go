// Package chart tests the Helm chart: what Helm renders and refuses, and the lifecycle of releases on a
// real Kubernetes cluster.
//
// testdata/first-chart makes releases without the secure defaults, which an upgrade must leave as they are.
package chart
