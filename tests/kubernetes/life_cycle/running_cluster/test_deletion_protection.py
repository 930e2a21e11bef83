from fixtures.commands import fails_with
from fixtures.kubernetes.kubectl import kubectl


def test_deletion_is_refused_or_the_status_says_why_not(shop):
    shop.patch(deletionProtection=True)
    try:
        if "ValidatingAdmissionPolicyBinding" in kubectl("api-resources", "--api-group=admissionregistration.k8s.io"):
            shop.wait_for_condition("DeletionProtected", "True", seconds=20)
            with fails_with("shop has deletionProtection"):
                kubectl("delete", shop.resource, "--wait=false")
        else:
            shop.wait_for_condition("DeletionProtected", "False", message=r"needs Kubernetes 1\.30", seconds=20)
    finally:
        shop.patch(deletionProtection=False)
