// Package costly sends requests that are legal but as costly as possible, while probes measure what other clients
// notice: the longest wait of serializable reads and of lease renewals, changes of leadership, and peak memory.
//
// By default the data is small, nothing is timed, and each answer must equal that of etcd. These variables select a
// measurement, without etcd:
//
//	COSTLY_KEYS       number of keys with values of 100 bytes, for TestManyKeys and TestManyKeysOfALease
//	COSTLY_VALUES     number of values of 1 MiB, for TestLargeValues
//	COSTLY_MEMBERS    size of the cluster; 1 by default
//	COSTLY_CAP_MIB    the highest resident memory of a member that passes; ulimit -d is twice that
//	COSTLY_WAIT_MS    the longest wait that passes; by default waits are only printed
//	COSTLY_RANGES     enables authentication: the caller's permission has this many ranges
//	COSTLY_ONLY       sends only the requests whose names match this regular expression
//
// TestFloods sends more requests than a member has memory for, with and without a login. It uses COSTLY_CAP_MIB as the
// memory limit of the member's cgroup, COSTLY_ONLY, and these variables:
//
//	COSTLY_SEED       the seed for the callers, the sizes and the order
//	COSTLY_ROUNDS     how many pairs of floods follow, each pair at the same time; none by default
package costly
