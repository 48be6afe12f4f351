// Package connectiontest checks that an SDK follows docs/reference/connections.md. It has only tests.
//
// Each case in client_test.go, leader_test.go and agent_test.go puts the fault proxy of proxy_test.go between
// a real node and a driver, which is a small program that uses the SDK. go_test.go has the Go driver. To test
// another, pass its command:
//
//	go test ./server/connectiontest -run TestDriverProcess -args COMMAND...
//
// A driver is configured only by ORRERY_ADDR, ORRERY_TOKEN_FILE, ORRERY_CA_FILE, ORRERY_ENQUEUE_TIMEOUT,
// ORRERY_AGENT_HEALTH_ADDR and the proxy variables. The test appends one argument:
//
//   - client: create one client and print the line "ready". For each line {"id":1,"payload":ANY} on
//     stdin, enqueue a job of the type "echo", concurrently with the others. Print {"id":1,"job":"7"}
//     or {"id":1,"code":"outcome_unknown","request_id":"...","message":"..."}. Exit at EOF.
//   - agent: run an agent whose handler "echo" returns its payload, until SIGTERM or EOF on stdin. Write
//     the agent's warnings to stderr.
package connectiontest
