"""Exempts the requests that Dibs accepts on purpose, although their schemas do not allow them."""

import jsonschema_rs
import schemathesis
from schemathesis.core.failures import AcceptedNegativeData, Failure


def normalize_claim(claim: object) -> object:
    """A whole number counts as a `user`. A campaign that needs no `facts` ignores them, whatever their type."""
    if not isinstance(claim, dict):
        return claim
    claim = dict(claim)
    if type(claim.get("user")) is int:
        claim["user"] = str(claim["user"])
    if not isinstance(claim.get("facts"), dict | None):
        del claim["facts"]
    return claim


def is_exempt(case: schemathesis.Case, response: schemathesis.Response) -> bool:
    def is_valid(name: str, value: object) -> bool:
        components = case.operation.schema.raw_schema["components"]
        schema = {"$ref": f"#/components/schemas/{name}", "components": components}
        return bool(jsonschema_rs.is_valid(schema, value))

    match case.operation.definition.raw["operationId"], case.body:
        case "claim" | "showAvailability" as operation, body:
            name = "ClaimRequest" if operation == "claim" else "AvailabilityRequest"
            return not is_valid(name, body) and is_valid(name, normalize_claim(body))
        # `null` counts as no body.
        case _, None:
            return not case.operation.definition.raw["requestBody"].get("required", False)
        case "confirm" | "cancel" | "cancelCoupon" as operation, {"order": int(order)} if not isinstance(order, bool):
            name = {"confirm": "Confirm", "cancel": "WhichWin", "cancelCoupon": "CancelCoupon"}[operation]
            return is_valid(name, {**case.body, "order": str(order)})
        # A batch reports an invalid claim in its result.
        case "claimBatch", {"claims": list(claims)} if not all(is_valid("BatchedClaim", claim) for claim in claims):
            return all(
                result["status"] >= 400 or is_valid("BatchedClaim", {**claim, "claim": normalize_claim(claim["claim"])})
                for claim, result in zip(claims, response.json()["results"], strict=True)
            )
    return False


@schemathesis.hook
def filter_failure(
    _context: schemathesis.HookContext, failure: Failure, case: schemathesis.Case, response: schemathesis.Response
) -> bool:
    return not (isinstance(failure, AcceptedNegativeData) and is_exempt(case, response))
