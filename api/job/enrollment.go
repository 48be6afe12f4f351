package job

// The values of [Enrollment.State].
const (
	EnrollmentPending  = "pending"
	EnrollmentApproved = "approved"
	EnrollmentRevoked  = "revoked"
)
