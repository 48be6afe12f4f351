// Package output formats and prints the output of commands. All commands follow these rules:
//
//   - Results go to stdout. Errors, hints, prompts and progress go to stderr.
//   - Tables have uppercase headers, short relative ages (12s, 5m, 3h, 2d) and "-" for missing
//     values. Messages are lowercase, without a final period.
//   - With --json, a single resource is one indented document, and a list or stream is one
//     document per line. The fields are those of the API, and nothing else goes to stdout.
//   - An error is "orrery: PROBLEM", optionally followed by "hint: NEXT STEP".
//   - Untrusted text passes through Sanitize.
//   - There are no colors, except in `orrery top`.
//
// printer.go has Printer, list.go prints lists, table.go aligns columns, format.go formats single
// values, and progress.go draws transfer progress.
package output
