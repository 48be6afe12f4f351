package model

import (
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

//go:generate go run ../cmd/msgpgen secret.go

//msgp:replace job.Time with:int64

// Secret describes a named value that the cluster stores encrypted. The API never returns the value.
//
//apigen:public
type Secret struct {
	// Namespace is the name of the namespace. It is empty for the default namespace.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	Name      string `json:"name" msg:"n"`
	// KeyID is the ID of the key that the value is encrypted with.
	KeyID      string `json:"key_id" msg:"k"`
	Ciphertext []byte `json:"-" msg:"c"`
	// UpdatedAt is when the value was set.
	//
	// Key rotation does not change them.
	UpdatedAt job.Time `json:"updated_at" msg:"ua"`
	// UpdatedBy is the identity that set the value.
	UpdatedBy string `json:"updated_by,omitempty" msg:"ub,omitempty"`
	// Rev is a number that increases with every new value. It is the first part of the ETag.
	Rev uint64 `json:"revision" msg:"rv"`
}

// Key returns the secret's storage key.
func (s *Secret) Key() Key { return KeyOf(s.Namespace, s.Name) }

// validateSecrets returns the validation errors of a job's secrets field.
func validateSecrets(s *Spec) (errs fieldErrors) {
	switch {
	case len(s.Secrets) > job.MaxSecretsPerJob:
		return oneError("/secrets", "has %d entries; the limit is %d", len(s.Secrets), job.MaxSecretsPerJob)
	case len(s.Secrets) > 0 && s.Collect != nil:
		return oneError("/secrets", "cannot be combined with collect, because other submitters can add payloads to the job")
	}

	for i, name := range s.Secrets {
		problem := job.ValidateSecretName(name)
		if slices.Contains(s.Secrets[:i], name) {
			problem = "is listed twice"
		}
		if problem != "" {
			errs.add(fmt.Sprintf("/secrets/%d", i), "%s", problem)
		}
	}
	return errs
}
