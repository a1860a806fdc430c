# The commands of TestTranscript. Each paragraph is run by a shell of its own, in this order.

# --- What the server says about itself.

kubectl cluster-info

kubectl get --raw /version | grep -E 'major|minor'

kubectl get --raw /readyz

kubectl get --raw '/livez/ping'

kubectl get --raw /no/such/path

kubectl api-versions

kubectl api-resources

kubectl api-resources -o wide --sort-by=kind

kubectl api-resources --api-group=apps --no-headers

kubectl api-resources --namespaced=false -o name

kubectl api-resources --verbs=deletecollection --categories=all

# --- Who one is, and what one may do.

kubectl auth whoami

kubectl auth whoami -o yaml

kubectl auth can-i create pods

kubectl auth can-i list secrets --as=dave

kubectl auth can-i get pods --subresource=log --as=dave --as-group=system:masters

kubectl auth can-i --list --as=dave

kubectl get pods --as=dave

kubectl create namespace forbidden --as=dave

# --- What is there from the beginning.

kubectl get namespaces --show-labels

kubectl get all -A

kubectl get services -A -o wide

kubectl describe service kubernetes

kubectl get endpointslices

kubectl get endpoints

kubectl get clusterroles

kubectl get clusterrolebindings -o wide

kubectl get roles,rolebindings -A

kubectl describe clusterrole system:discovery system:basic-user

kubectl get priorityclasses

kubectl get flowschemas,prioritylevelconfigurations

kubectl get servicecidrs

kubectl get ipaddresses

# --- Namespaces and small objects.

kubectl create namespace shop

kubectl create namespace shop

kubectl create namespace Not_A_Name

kubectl create namespace dry --dry-run=server -o yaml

kubectl config set-context --current --namespace=shop

kubectl get pods

kubectl get pods -A -o yaml

kubectl describe namespace shop

kubectl create serviceaccount default

kubectl create configmap settings --from-literal=colour=blue --from-literal=size=3

kubectl create configmap settings --from-literal=colour=red

kubectl get configmap settings -o yaml

kubectl get configmap settings -o json

kubectl get configmap settings -o jsonpath='{.data.colour}{"\n"}'

kubectl get configmap settings -o go-template='{{range $k, $v := .data}}{{$k}}={{$v}};{{end}}{{"\n"}}'

kubectl get configmap settings -o custom-columns=NAME:.metadata.name,SIZE:.data.size

kubectl get configmap settings -o name

kubectl get configmap settings -o wide

kubectl get configmap settings -o yaml --show-managed-fields

kubectl get configmap none

kubectl get configmap settings none

kubectl get configmap none --ignore-not-found

kubectl get nothing

kubectl get configmaps --chunk-size=1 --sort-by=.metadata.name

kubectl describe configmap settings

kubectl create secret generic login --from-literal=user=ann --from-literal=password=secret

kubectl get secrets

kubectl describe secret login

kubectl create secret docker-registry registry --docker-server=registry.example --docker-username=ann --docker-password=secret -o jsonpath='{.type}{"\n"}'

kubectl create secret generic broken --type=kubernetes.io/tls --from-literal=a=b

kubectl create token default --duration=1h | tr '.' '\n' | wc -l

kubectl create quota small --hard=configmaps=10,pods=20

kubectl describe quota small

# --- Labels, annotations, patches.

kubectl label configmap settings team=red

kubectl label configmap settings team=blue

kubectl label configmap settings team=blue --overwrite

kubectl label configmap settings 'bad label=x'

kubectl label configmap settings team='not a value!' --overwrite

kubectl label configmaps --all stage=test

kubectl get configmaps -l team=blue,stage --show-labels

kubectl get configmaps -l 'team notin (blue)' -L stage

kubectl get configmaps --field-selector=metadata.name=settings

kubectl get configmaps --field-selector=data.size=3

kubectl label configmap settings stage-

kubectl annotate configmap settings note='a note'

kubectl annotate configmap settings --list

kubectl annotate configmap settings note-

kubectl patch configmap settings -p '{"data":{"size":"4"}}'

kubectl patch configmap settings -p '{"data":{"size":"4"}}'

kubectl patch configmap settings --type=merge -p '{"data":{"size":null,"taste":"sweet"}}' -o yaml

kubectl patch configmap settings --type=json -p '[{"op":"test","path":"/data/taste","value":"sour"},{"op":"remove","path":"/data/taste"}]'

kubectl patch configmap settings --type=json -p '[{"op":"replace","path":"/data/taste","value":"sour"}]'

kubectl patch configmap settings --type=json -p '[{"op":"remove","path":"/data/none"}]'

kubectl patch configmap settings -p '{"data":{"size":4}}'

kubectl patch configmap settings -p '{"metadata":{"resourceVersion":"1"}}'

kubectl patch configmap settings -p 'no json'

# --- Apply and diff, with both kinds of apply.

cat > deployment.yaml <<END
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, labels: {app: web}}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - name: web
        image: web:1
        ports: [{containerPort: 80}]
        env: [{name: COLOUR, value: blue}]
        resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {memory: 512Mi}}
END
kubectl diff -f deployment.yaml

kubectl apply -f deployment.yaml

kubectl apply -f deployment.yaml

kubectl get deployment web -o yaml

kubectl get deployments -o wide

kubectl describe deployment web

sed -i 's/web:1/web:2/; s/COLOUR/COLOR/' deployment.yaml
kubectl diff -f deployment.yaml

kubectl apply -f deployment.yaml

kubectl apply view-last-applied deployment web

kubectl get deployment web -o jsonpath='{.metadata.generation} {.spec.template.spec.containers[0].env}{"\n"}'

kubectl apply --server-side -f deployment.yaml

kubectl apply --server-side --field-manager=other -f - <<END
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 5
  template: {spec: {containers: [{name: web, image: web:3}]}}
END

kubectl apply --server-side --field-manager=other --force-conflicts -f - <<END
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 5
  template: {spec: {containers: [{name: web, image: web:3}]}}
END

kubectl get deployment web -o yaml --show-managed-fields

kubectl apply --server-side -f - <<END
apiVersion: v1
kind: ConfigMap
metadata: {name: applied}
data: {a: "1", b: "2"}
END

kubectl diff --server-side -f - <<END
apiVersion: v1
kind: ConfigMap
metadata: {name: applied}
data: {a: "1", c: "3"}
END

kubectl apply --server-side -o yaml -f - <<END
apiVersion: v1
kind: ConfigMap
metadata: {name: applied}
data: {a: "1", c: "3"}
END

# --- Objects that are wrong.

kubectl apply -f - <<END
apiVersion: apps/v1
kind: Deployment
metadata: {name: wrong}
spec:
  replicas: -1
  selector: {matchLabels: {app: other}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: Web}]}
END

kubectl apply -f - <<END
apiVersion: apps/v1
kind: Deployment
metadata: {name: typing}
spec: {replicas: two, selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web}]}}}
END

kubectl apply -f - <<END
apiVersion: v1
kind: ConfigMap
metadata: {name: unknown}
datum: {a: b}
END

kubectl create --validate=warn -f - <<END
apiVersion: v1
kind: ConfigMap
metadata: {name: unknown}
datum: {a: b}
END

kubectl create --validate=ignore -f - <<END
apiVersion: v1
kind: ConfigMap
metadata: {name: ignored}
datum: {a: b}
END

kubectl create -f - <<END
apiVersion: v1
kind: Nothing
metadata: {name: nothing}
END

kubectl apply -f - <<END
apiVersion: library.example/v1
kind: Book
metadata: {name: early}
END

kubectl get configmaps,secrets -o json | kubectl replace -f -

kubectl create -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: empty}
spec: {containers: []}
END

kubectl create -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: wrong}
spec:
  restartPolicy: Sometimes
  containers:
  - name: web
    image: web
    ports: [{name: a_b, containerPort: 0, protocol: tcp}]
    env: [{name: "a=b"}, {name: a, valueFrom: {}}]
    resources: {requests: {cpu: 2, example.com/card: 1}, limits: {cpu: 1}}
    livenessProbe: {periodSeconds: -1}
    volumeMounts: [{name: none, mountPath: /none}]
  - {name: web, image: web}
END

kubectl create -f - <<END
apiVersion: v1
kind: Service
metadata: {name: wrong}
spec: {type: Sometimes, ports: [{port: 70000}, {port: 80, protocol: HTTP}]}
END

kubectl patch deployment web -p '{"spec":{"selector":{"matchLabels":{"app":"other"}}}}'

kubectl patch deployment web -p '{"spec":{"strategy":{"type":"Sometimes"}}}'

kubectl get configmap settings -o yaml > settings.yaml
kubectl annotate configmap settings changed=yes
kubectl replace -f settings.yaml

# --- Edit, scale, set, rollout.

KUBE_EDITOR='sed -i s/size:.*/size:\ \"5\"/' kubectl edit configmap settings

KUBE_EDITOR=true kubectl edit configmap settings

KUBE_EDITOR='sed -i s/replicas:.*/replicas:\ 4/' kubectl edit deployment web -o jsonpath='{.spec.replicas}{"\n"}'

kubectl scale deployment web --replicas=3

kubectl scale deployment web --replicas=1 --current-replicas=9

kubectl get deployment web --subresource=scale -o yaml

kubectl autoscale deployment web --min=1 --max=3 --cpu=80%

kubectl get hpa

kubectl describe hpa web

kubectl set image deployment/web web=web:4

kubectl set env deployment/web SIZE=large

kubectl set env deployment/web --list

kubectl set resources deployment web --limits=cpu=200m,memory=512Mi

kubectl set serviceaccount deployment web default

kubectl rollout status deployment web --watch=false

kubectl rollout history deployment web

kubectl rollout pause deployment web

kubectl rollout pause deployment web

kubectl rollout resume deployment web

kubectl rollout restart deployment web

kubectl rollout undo deployment web

# --- Pods, nodes and services.

kubectl run one --image=web --port=80 --labels=app=one

kubectl get pod one -o yaml

kubectl get pods -o wide

kubectl describe pod one

kubectl logs one

kubectl exec one -- true

kubectl patch pod one -p '{"spec":{"containers":[{"name":"one","image":"web:2"}]}}'

kubectl patch pod one -p '{"spec":{"hostname":"other"}}'

kubectl patch pod one --subresource=status --type=merge -p '{"status":{"phase":"Running","conditions":[{"type":"Ready","status":"True"}]}}'

kubectl wait --for=condition=Ready pod/one --timeout=5s

kubectl wait --for=jsonpath='{.status.phase}'=Running pod/one --timeout=5s

kubectl wait --for=condition=Initialized pod/one --timeout=1s

kubectl get pods --field-selector=status.phase=Running

kubectl expose pod one --port=80 --target-port=8080 --name=one

kubectl create service nodeport outside --tcp=80:8080

kubectl create service clusterip headless --clusterip=None --tcp=80

kubectl create service externalname far --external-name=far.example

kubectl get services

kubectl get service outside -o yaml

kubectl describe service one

kubectl patch service one -p '{"spec":{"clusterIP":"10.0.0.77"}}'

kubectl create -f - <<END
apiVersion: v1
kind: Node
metadata: {name: node-1, labels: {zone: a}}
status: {capacity: {cpu: "4", memory: 8Gi, pods: "110"}}
END

kubectl get nodes

kubectl cordon node-1

kubectl taint node node-1 key=value:NoSchedule

kubectl describe node node-1

kubectl top nodes

kubectl create -f - <<END
apiVersion: v1
kind: Event
metadata: {name: one.1}
involvedObject: {apiVersion: v1, kind: Pod, name: one, namespace: shop}
reason: Pulled
message: the image is there
type: Normal
count: 2
firstTimestamp: "2026-01-01T00:00:00Z"
lastTimestamp: "2026-01-01T00:01:00Z"
source: {component: test}
END

kubectl events --for=pod/one

kubectl get events

# --- Typed objects.

kubectl create job once --image=web -- run it

kubectl get job once -o yaml

kubectl create cronjob nightly --image=web --schedule='0 3 * * *'

kubectl get cronjob nightly -o yaml

kubectl create cronjob wrong --image=web --schedule='often'

kubectl create job by-hand --from=cronjob/nightly

kubectl get jobs,cronjobs

kubectl describe cronjob nightly

kubectl create ingress shop --rule='shop.example/*=one:80,tls=shop'

kubectl get ingress

kubectl describe ingress shop

kubectl create poddisruptionbudget web --selector=app=web --min-available=1

kubectl get pdb

kubectl create priorityclass urgent --value=1000 --description='for tests'

kubectl create role reader --verb=get,list --resource=pods,configmaps

kubectl create rolebinding readers --role=reader --user=dave --serviceaccount=shop:default

kubectl describe role reader

kubectl get rolebindings -o wide

kubectl auth can-i list configmaps --as=dave

kubectl auth can-i delete configmaps --as=dave

kubectl get configmaps --as=dave -o name

kubectl delete configmap settings --as=dave

kubectl auth reconcile -f - <<END
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: reader, namespace: shop}
rules:
- {apiGroups: [""], resources: [secrets], verbs: [get]}
END

kubectl get role reader -o yaml

kubectl apply -f - <<END
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store}
spec:
  serviceName: store
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec: {containers: [{name: store, image: "store:latest", volumeMounts: [{name: data, mountPath: /data}]}]}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: agent}
spec:
  selector: {matchLabels: {app: agent}}
  template:
    metadata: {labels: {app: agent}}
    spec: {containers: [{name: agent, image: agent, livenessProbe: {httpGet: {port: 80}}}]}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: disk}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1.5Gi}}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: closed}
spec: {podSelector: {}, policyTypes: [Ingress]}
END

kubectl get statefulsets,daemonsets,pvc,networkpolicies -o wide

kubectl get statefulset store -o yaml

kubectl get daemonset agent -o yaml

kubectl get all

# --- Volumes, limits, and more that is wrong.

kubectl apply -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk}
spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /disk}, storageClassName: slow}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: slow, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: example.com/slow
---
apiVersion: v1
kind: LimitRange
metadata: {name: limits}
spec: {limits: [{type: Container, default: {cpu: 500m}, max: {cpu: "1"}, min: {memory: 4Mi}}]}
END

kubectl get pv,sc -o wide

kubectl describe pv disk

kubectl describe limits limits | sort

kubectl run big --image=web --overrides='{"spec":{"containers":[{"name":"big","image":"web","resources":{"requests":{"cpu":"2","memory":"1Mi"},"limits":{"cpu":"2"}}}]}}'

kubectl delete limits limits

kubectl apply -f - <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: wrong}
spec: {accessModes: [Sometimes]}
END

kubectl apply -f - <<END
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: wrong}
spec: {rules: [{host: "UPPER", http: {paths: [{path: "no", pathType: Prefix, backend: {service: {name: web}}}]}}]}
END

kubectl apply -f - <<END
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: wrong}
spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}, minReplicas: 5, maxReplicas: 3}
END

kubectl apply -f - <<END
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: wrong}
spec: {podSelector: {}, policyTypes: [Sometimes], ingress: [{ports: [{port: 70000}], from: [{}]}]}
END

kubectl apply -f - <<END
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: wrong}
rules: [{apiGroups: [""], verbs: [get]}, {apiGroups: [""], resources: [pods]}]
END

kubectl apply -f - <<END
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: system-mine}
value: 2000000000
END

kubectl patch job once -p '{"spec":{"completions":5}}'

kubectl get configmaps -n none

kubectl create configmap a -n none

# --- Custom resources.

kubectl apply -f - <<END
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: books.library.example}
spec:
  group: library.example
  scope: Namespaced
  names: {plural: books, kind: Book, shortNames: [bk], categories: [all]}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}, scale: {specReplicasPath: .spec.copies, statusReplicasPath: .status.copies}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [title]
            properties:
              title: {type: string, maxLength: 10}
              copies: {type: integer, minimum: 0, default: 1}
              kind: {type: string, enum: [novel, poem]}
            x-kubernetes-validations: [{rule: "self.copies < 100 || self.title == 'Emma'", message: too many copies}]
          status: {type: object, properties: {copies: {type: integer}}}
    additionalPrinterColumns:
    - {name: Title, type: string, jsonPath: .spec.title}
    - {name: Copies, type: integer, jsonPath: .spec.copies, priority: 1}
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
  - name: v1beta1
    served: true
    storage: false
    deprecated: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
END
kubectl wait --for=condition=Established crd/books.library.example --timeout=10s

kubectl get crds

kubectl get crd books.library.example -o yaml

kubectl apply -f - <<END
apiVersion: library.example/v1
kind: Book
metadata: {name: emma}
spec: {title: Emma}
END

kubectl get books

kubectl get bk emma -o wide

kubectl get book emma -o yaml

kubectl get books.v1beta1.library.example emma -o yaml

kubectl apply -f - 2>&1 <<END | sort
apiVersion: library.example/v1
kind: Book
metadata: {name: wrong}
spec: {title: A title that is too long, copies: -1, kind: essay}
END

kubectl apply -f - 2>&1 <<END | sort
apiVersion: library.example/v1
kind: Book
metadata: {name: wrong}
spec: {copies: many}
END

kubectl apply -f - <<END
apiVersion: library.example/v1
kind: Book
metadata: {name: wrong}
spec: {title: Many, copies: 100}
END

kubectl apply -f - <<END
apiVersion: library.example/v1
kind: Book
metadata: {name: wrong}
spec: {title: Emma, colour: red}
END

kubectl patch book emma --type=merge -p '{"spec":{"copies":2},"status":{"copies":2}}'

kubectl patch book emma --subresource=status --type=merge -p '{"status":{"copies":2}}'

kubectl patch book emma -p '{"spec":{"copies":3}}'

kubectl scale book emma --replicas=4

kubectl describe book emma

kubectl explain book.spec | grep -E '^[A-Z]+:|<[^en]'

kubectl explain books --recursive | grep -E '^[A-Z]+:|<[^en]'

kubectl explain deployment.spec.strategy | grep -E '^[A-Z]+:|<[^en]'

kubectl explain nothing

kubectl apply -f - <<END
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: wrong.library.example}
spec:
  group: library.example
  scope: Sometimes
  names: {plural: others, kind: Other}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
END

kubectl apply -f - <<END
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: others.library.example}
spec:
  group: library.example
  scope: Cluster
  names: {plural: others, kind: Other}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {}, b: {type: text}}}}}]
END

# --- Watches.

touch events
kubectl get configmaps --watch --output-watch-events > events &
until grep -q settings events; do sleep 0.05; done
kubectl label configmap settings seen=yes
kubectl create configmap late --from-literal=a=b
kubectl delete configmap late
until grep -q DELETED events; do sleep 0.05; done
kill $!
wait 2>/dev/null
cat events

kubectl get book emma --watch-only --request-timeout=1s

# --- Deletion.

kubectl delete configmap none

kubectl delete configmap settings applied --dry-run=server

kubectl delete configmap settings

kubectl delete configmaps -l stage=test

kubectl delete configmaps --all

kubectl patch deployment web -p '{"metadata":{"finalizers":["example.com/hold"]}}'

kubectl delete deployment web --cascade=orphan --wait=false

kubectl get deployment web -o jsonpath='{.metadata.finalizers} {.metadata.deletionGracePeriodSeconds}{"\n"}'

kubectl delete deployment web --cascade=foreground --wait=false

kubectl get deployment web -o jsonpath='{.metadata.finalizers}{"\n"}'

kubectl patch deployment web -p '{"metadata":{"finalizers":null}}'

kubectl delete pod one --grace-period=0 --force

kubectl delete pod one --now

kubectl delete job once --cascade=foreground --wait=false

kubectl get job once -o jsonpath='{.metadata.finalizers}{"\n"}'

kubectl delete services one outside

kubectl drain node-1 --ignore-daemonsets

kubectl delete node node-1

kubectl delete crd books.library.example

kubectl get books

kubectl delete namespace shop --wait=false

kubectl get namespace shop -o yaml

kubectl create configmap late --from-literal=a=b

kubectl delete namespace default

kubectl delete namespace kube-system --dry-run=server
