// Package top implements `orrery top`, a live overview of the cluster in the terminal.
//
// top.go fetches the data and runs the event loop; view.go lays out the screen.
package top
