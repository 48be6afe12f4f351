// Package obs declares the log attributes that several packages use, so that each key is spelled
// once (attr.go).
//
// Each package declares its own metrics, in one struct built from a prometheus.Registerer. They are
// named orrery_<package>_<noun>_<unit>.
package obs
