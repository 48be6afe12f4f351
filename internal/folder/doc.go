// Package folder keeps an agent's files: one process at a time has the folder, and a file is
// written whole or not at all, also when the power fails.
package folder
