// Package textcache provides a bounded cache of values that are compiled from source text.
package textcache
