// Package jsonsyntax reports the position and cause of a syntax error in JSON.
package jsonsyntax
