// Package proxy tests `etcd gateway` and `etcd grpc-proxy` with etcd's own Go client. Our proxies run
// in front of both our server and etcd. etcd's own proxies run in front of etcd's server, which
// verifies that the tests expect etcd's behaviour.
package proxy
