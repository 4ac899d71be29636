package console

// A Login is the generated login of the console's administrator.
type Login struct {
	User     string `json:"user"`
	Password string `json:"password"`

	// Unpublished says why only the node that has answered accepts the login so far. It is empty if all members do.
	Unpublished string `json:"unpublished,omitempty"`
}
