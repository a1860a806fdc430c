//! Scales, bindings and evictions.

use super::*;

#[tokio::test]
async fn a_scale_has_the_owners_of_the_replicas() {
    let api = Api::start().await;
    let path = "/apis/apps/v1/namespaces/default/deployments/a";
    let labels = json!({"b": "2"});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a"}, "spec": {
        "replicas": 2, "selector": {"matchLabels": labels, "matchExpressions": [{"key": "a", "operator": "DoesNotExist"}]},
        "template": {"metadata": {"labels": labels}, "spec": pod("a")["spec"]}}});
    api.ok("APPLY", &format!("{path}?fieldManager=one"), &deployment).await;
    let scale = |replicas: Value| json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": "a"}, "spec": {"replicas": replicas}});
    let of_scale = format!("{path}/scale?fieldManager=two");
    api.refused("APPLY", &of_scale, &scale(json!(3)), 409, "conflict with \"one\": .spec.replicas").await;
    api.refused("PUT", &of_scale, &scale(json!("3")), 400, "cannot unmarshal string").await;
    api.refused("PUT", &of_scale, &scale(json!(-1)), 422, "must be greater than or equal to 0").await;
    api.refused("MERGE", &of_scale, &json!({"metadata": {"resourceVersion": "1"}}), 409, "has been modified")
        .await;

    let scaled = api.ok("PUT", &of_scale, &scale(json!(3))).await;
    assert_eq!(
        (&scaled["spec"], &scaled["status"]),
        (&json!({"replicas": 3}), &json!({"replicas": 0, "selector": "!a,b=2"}))
    );
    let stored = api.get(path).await;
    assert_eq!((&stored["spec"]["replicas"], meta(&stored).generation().get()), (&json!(3), 2));
    let text = "conflict with \"two\" with subresource \"scale\" using apps/v1: .spec.replicas";
    api.refused("APPLY", &format!("{path}?fieldManager=one"), &deployment, 409, text).await;
}

#[tokio::test]
async fn a_pod_is_bound_once() {
    let api = Api::start().await;
    let made = api.ok("POST", PODS, &pod("a")).await;
    let binding = json!({"metadata": {"name": "a", "annotations": {"x": "y"}}, "target": {"name": "n"}});
    let path = format!("{PODS}/a/binding");
    api.refused(
        "POST",
        &path,
        &with(binding.clone(), &json!({"metadata": {"uid": "x"}})),
        409,
        "Precondition failed",
    )
    .await;
    api.refused(
        "POST",
        &path,
        &with(binding.clone(), &json!({"metadata": {"name": "b"}})),
        400,
        "name in URL",
    )
    .await;
    api.ok("POST", &format!("{path}?dryRun=All"), &binding).await;
    api.ok("POST", "/api/v1/namespaces/default/bindings", &binding).await;
    let bound = api.get(&format!("{PODS}/a")).await;
    assert_eq!(
        (&bound["spec"]["nodeName"], &bound["status"]["conditions"][0]["type"]),
        (&json!("n"), &json!("PodScheduled"))
    );
    let change = json!({"annotations": {"x": "y"}, "resourceVersion": bound["metadata"]["resourceVersion"]});
    assert_eq!(bound["metadata"], with(made["metadata"].clone(), &change));
    api.refused("POST", &path, &binding, 409, "already assigned to node \"n\"").await;
}

#[tokio::test]
async fn an_eviction_takes_from_the_budget_and_marks_the_pod() {
    const BUDGETS: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";
    let api = Api::start().await;
    for (name, ready) in [("a", "True"), ("b", "True"), ("sick", "False")] {
        api.ok("POST", PODS, &with(pod(name), &json!({"spec": {"nodeName": "n"}}))).await;
        let status =
            json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]}});
        api.ok("MERGE", &format!("{PODS}/{name}/status"), &status).await;
    }
    api.ok(
        "POST",
        BUDGETS,
        &json!({"metadata": {"name": "all"}, "spec": {"selector": {}, "minAvailable": 1}}),
    )
    .await;
    let evict = async |name: &str, query: &str| {
        let eviction =
            json!({"apiVersion": "policy/v1beta1", "kind": "Eviction", "metadata": {"name": name}});
        api.ask("POST", &format!("{PODS}/{name}/eviction?{query}"), &eviction).await
    };
    assert_eq!(evict("a", "").await.body["details"]["retryAfterSeconds"], 10, "the budget has no status yet");
    let status = json!({"status": {"observedGeneration": 1, "disruptionsAllowed": 1, "currentHealthy": 2, "desiredHealthy": 1}});
    api.ok("MERGE", &format!("{BUDGETS}/all/status"), &status).await;
    for (name, query, code) in [("b", "dryRun=All", 201), ("a", "", 201), ("b", "", 429), ("sick", "", 201)] {
        assert_eq!(evict(name, query).await.code, code, "{name}");
    }
    let budget = api.get(&format!("{BUDGETS}/all")).await;
    assert_eq!(budget["status"]["disruptedPods"].as_object().unwrap().keys().collect::<Vec<_>>(), ["a"]);
    let evicted = api.get(&format!("{PODS}/a")).await;
    let kept = api.get(&format!("{PODS}/b")).await;
    assert!(meta(&evicted).deletion_timestamp().is_set() && meta(&kept).deletion_timestamp().is_nil());
    assert_eq!(evicted["status"]["conditions"][1]["reason"], "EvictionByEvictionAPI");
    assert!(kept["status"]["conditions"][1].is_null());
}

#[tokio::test]
async fn a_review_needs_a_question_and_names_what_it_ignores() {
    let api = Api::start().await;
    let tokens = "/apis/authentication.k8s.io/v1/tokenreviews";
    api.refused("POST", tokens, &json!({"spec": {}}), 400, "token is required").await;
    let reviews = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
    api.refused("POST", reviews, &json!({"spec": {"user": "u"}}), 422, "exactly one of").await;
    let asking = |fields: &str| json!({"spec": {"user": "u", "resourceAttributes": {"fieldSelector": {"rawSelector": fields}}}});
    assert_eq!(api.ok("POST", reviews, &asking("a=b")).await["status"]["evaluationError"], Value::Null);
    let ignored = "spec.resourceAttributes.fieldSelector ignored due to parse error";
    assert_eq!(api.ok("POST", reviews, &asking("a")).await["status"]["evaluationError"], ignored);
}
