// Package harness starts members and clusters for tests, as processes of package starter.
//
// A [Binary] describes how to call a server. [Launch] starts one on ports that the system chooses, and
// a [Server] is a running process with its data directory. Tests use [Start], which also skips tests
// without a binary, kills the server when the test ends, and prints its log after a failure. Nothing
// here sleeps for a fixed time: functions poll until a server is ready, with a timeout, and wait for
// processes to exit.
package harness
