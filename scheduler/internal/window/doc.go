// Package window keeps the first pending jobs of a group in memory, in dispatch order.
//
// Jobs beyond the window stay in the database until the scheduler refills it, so memory use is
// bounded regardless of the backlog. window.go contains the whole package.
package window
