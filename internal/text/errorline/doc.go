// Package errorline finds the error in the output of a program that has failed.
//
// Nodes mask secrets afterward, and recognize part of a secret only next to an ellipsis. The package
// therefore returns whole lines, and marks each cut with an ellipsis.
package errorline
