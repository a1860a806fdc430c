# A stand-in for a distribution's package, with the real etcd from /root/etcd. With `--define 'settings PATH'`, its
# service reads another file.
%{!?settings: %global settings /etc/etcd/etcd.conf}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w.ufdio
Name: etcd
Version: 3.6.0
Release: 1
Summary: Stand-in
License: Apache-2.0
AutoReqProv: no

%description
Stand-in.

%install
cd %{buildroot}
mkdir -p etc/etcd usr/bin usr/lib/systemd/system var/lib/etcd
cp /root/etcd usr/bin/etcd
# Neither is what Mainstay's package would choose.
printf 'ETCD_NAME=theirs\nETCD_DATA_DIR=/var/lib/etcd/theirs\n' >.%{settings}
cat >usr/lib/systemd/system/etcd.service <<END
[Service]
Type=notify
User=etcd
EnvironmentFile=-%{settings}
ExecStart=/usr/bin/etcd
[Install]
WantedBy=multi-user.target
END

%pre
getent passwd etcd || useradd --system --user-group etcd

%preun
[ $1 != 0 ] || systemctl --no-reload disable --now etcd.service

%files
%config(noreplace) /etc/etcd
/usr/bin/etcd
/usr/lib/systemd/system/etcd.service
%dir %attr(700,etcd,etcd) /var/lib/etcd
