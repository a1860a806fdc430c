// Package twin plays the same schedule of faults on two servers, and reports where the clients of
// the candidate are worse off than those of the reference. cmd/twin is its command.
//
// A [Schedule] is played on a new cluster with default flags. etcd's Go client, with its default
// retries, runs once for each member and once with all endpoints. A [Run] records every call, and
// its [Figures] are compared. Two runs of one server differ, so the [Judge] counts a difference only
// if each run of one server is beyond each run of the other. trades.tsv lists the accepted losses.
//
// Apart from that comparison, each run of Mainstay must keep its promises: a linearizable history,
// and each write stored as its reply says.
//
// It needs Linux 5.19, and the right to trace its own children. Everything listens on 127.0.0.1.
// Links are proxies: they accept connections during a cut, and deliver at once after it, without
// TCP's backoff. There are no power cuts, and the load is light.
package twin
