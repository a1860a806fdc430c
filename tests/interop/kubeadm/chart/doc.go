// Package chart tests the Helm chart: what Helm renders and refuses, and the lifecycle of releases on a
// real Kubernetes cluster.
//
// testdata/first-chart is the chart as it was first released. Its releases must upgrade in place.
package chart
