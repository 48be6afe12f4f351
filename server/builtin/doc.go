// Package builtin provides the job handlers that ship with Orrery. Each Register function adds a
// group of handlers to an agent:
//
//   - [Register] adds echo, sleep and fail, for demos and tests.
//   - [RegisterExec] runs programs.
//   - [RegisterHTTP] sends HTTP requests.
//   - [RegisterFile] reads and writes files.
//   - [RegisterService] controls systemd units.
//   - [RegisterSystem] reports information about the machine.
//   - [RegisterUpdate] updates the agent's executable.
//   - [RegisterPush] passes jobs to HTTP endpoints.
//   - [RegisterWorker] passes jobs to a program written in any language.
//
// Payloads are decoded strictly. An unknown field or a value of the wrong type fails the job
// permanently, with the error kind "bad_payload". See docs/reference/builtin-handlers.md for all payloads and
// results.
//
// A program that uses RegisterExec or RegisterWorker must call [Main] at the start of its main
// function:
//
//	func main() {
//		builtin.Main()
//		a, err := agent.New(…)
//		…
//		builtin.RegisterExec(a, builtin.ExecConfig{})
package builtin
