// Package updater runs a program as a child that can be replaced by a newer version of itself, and
// goes back to the one before when the new one doesn't do.
//
//	keeper ──fd 3: "stop"──▶ child
//	   ◀──fd 4: "ready", "update", "restart"────┘
//
// The child puts the new version beside the program's file (Next) and says "update". The updater has it
// end in good order, puts the new version in the file's place, and starts that. When it doesn't say "ready"
// in time, or ends before, the old version gets its place back and is started again. At every
// moment there is a whole program under the file's name. The child ends at once when the updater has ended.
package updater
