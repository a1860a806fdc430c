apiVersion: certificates.k8s.io/v1
kind: ClusterTrustBundle
metadata: {name: roots}
spec:
  trustBundle: |
    -----BEGIN CERTIFICATE-----
    MIHhMIGUoAMCAQICAQEwBQYDK2VwMBAxDjAMBgNVBAMMBXJvb3RzMB4XDTI2MDEw
    MTAwMDAwMFoXDTQ2MDEwMTAwMDAwMFowEDEOMAwGA1UEAwwFcm9vdHMwKjAFBgMr
    ZXADIQDKc0ugA9aQN59EaTgrZvRhdEYCCaiZHRNvLjCK6H2HnaMTMBEwDwYDVR0T
    AQH/BAUwAwEB/zAFBgMrZXADQQDXXBrSg9TtRPRSNXoLQ+S4hb8MhR5Fy6q1k6pV
    rrjwZUOfKOiJ/Mxh9BgsFSjFzAsD5B0Cv7/8fHlVjk1TsngP
    -----END CERTIFICATE-----
---
apiVersion: certificates.k8s.io/v1
kind: ClusterTrustBundle
metadata: {name: "example.com:signer:roots"}
spec:
  signerName: example.com/signer
  trustBundle: |
    -----BEGIN CERTIFICATE-----
    MIHhMIGUoAMCAQICAQEwBQYDK2VwMBAxDjAMBgNVBAMMBXJvb3RzMB4XDTI2MDEw
    MTAwMDAwMFoXDTQ2MDEwMTAwMDAwMFowEDEOMAwGA1UEAwwFcm9vdHMwKjAFBgMr
    ZXADIQDKc0ugA9aQN59EaTgrZvRhdEYCCaiZHRNvLjCK6H2HnaMTMBEwDwYDVR0T
    AQH/BAUwAwEB/zAFBgMrZXADQQDXXBrSg9TtRPRSNXoLQ+S4hb8MhR5Fy6q1k6pV
    rrjwZUOfKOiJ/Mxh9BgsFSjFzAsD5B0Cv7/8fHlVjk1TsngP
    -----END CERTIFICATE-----
