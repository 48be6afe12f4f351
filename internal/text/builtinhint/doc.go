// Package builtinhint names the agent flag that enables a built-in job type, for messages about a job
// that no agent handles.
package builtinhint
