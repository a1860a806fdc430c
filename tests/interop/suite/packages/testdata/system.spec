# Tells rpm about programs that dpkg has installed, so that it can check dependencies.
Name: system
Version: 1
Release: 1
Summary: Stand-in
License: Apache-2.0
Provides: /bin/sh /usr/sbin/useradd

%description
Stand-in.

%files
