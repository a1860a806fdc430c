// Package packages installs the files of a release in the same way as users: the image, the chart,
// the Debian packages, the RPMs, the compose file and the archive. It also verifies their signatures.
package packages
