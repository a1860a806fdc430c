// Package encryption tests encryption at rest with real processes: what reaches the
// files, mixed clusters, key sources and rotations. reader.py decrypts a directory
// using only the format's documentation.
package encryption
