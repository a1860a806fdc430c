// Package trust tests revocations, rotations of the authority, the key exchange of TLS, and that no output has a secret.
package trust
