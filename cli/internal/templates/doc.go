// Package templates holds the workflow definitions that `orrery workflow init` writes.
//
// To add a template, add NAME.yaml to this directory, run it in testdata/cli/process/templates.txtar, and
// list it in docs/guides/rollouts.md.
package templates
