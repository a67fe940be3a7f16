//! DescribeAcls, CreateAcls, DeleteAcls (KIP-140, KIP-290).

use std::sync::Arc;

use kafka_protocol::{
    ResponseError,
    messages::{
        CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
        DescribeAclsResponse, create_acls_request::AclCreation, create_acls_response::AclCreationResult,
        delete_acls_request::DeleteAclsFilter, delete_acls_response::*, describe_acls_response::*,
    },
    protocol::StrBytes,
};

use super::{Context, Refusal, invalid_request, refusal, run_blocking, text};
use crate::{
    security::acl::{
        Acl, Acls, CLUSTER, Filter, Operation, PatternFilter, PatternType, Permission, ResourceType,
    },
    shared::Shared,
};

/// The code for "any" in filters.
const ANY: i8 = 1;
/// The pattern type that selects every ACL that applies to the named resource.
const MATCH: i8 = 2;

/// Returns the ACLs if an authorizer is configured and the client may perform `operation` on the cluster.
fn authorized_acls(cx: &Context, operation: Operation) -> Result<&Acls, Refusal> {
    let none = || (ResponseError::SecurityDisabled, "No Authorizer is configured.".to_owned());
    let acls = cx.shared.acls.as_ref().ok_or_else(none)?;
    cx.authorize_cluster(operation).map_err(refusal)?;
    Ok(acls)
}

pub(crate) async fn describe(cx: Context, request: DescribeAclsRequest) -> DescribeAclsResponse {
    let filter = authorized_acls(&cx, Operation::Describe).and_then(|acls| {
        let filter = parse_filter(
            (request.resource_type_filter, request.pattern_type_filter, request.resource_name_filter),
            (request.principal_filter, request.host_filter),
            (request.operation, request.permission_type),
        )?;
        Ok(acls.find(&filter))
    });
    let found = match filter {
        Ok(found) => found,
        Err((error, why)) => {
            let response = DescribeAclsResponse::default().with_error_code(error.code());
            return response.with_error_message(Some(text(why)));
        }
    };
    let same = |a: &Acl, b: &Acl| (a.kind, a.pattern, &a.name) == (b.kind, b.pattern, &b.name);
    let resources = found.chunk_by(same).map(|acls| {
        let described = acls.iter().map(|acl| {
            AclDescription::default()
                .with_principal(text(&acl.principal))
                .with_host(text(&acl.host))
                .with_operation(acl.operation as i8)
                .with_permission_type(acl.permission as i8)
        });
        DescribeAclsResource::default()
            .with_resource_type(acls[0].kind as i8)
            .with_resource_name(text(&acls[0].name))
            .with_pattern_type(acls[0].pattern as i8)
            .with_acls(described.collect())
    });
    DescribeAclsResponse::default().with_resources(resources.collect())
}

pub(crate) async fn create(cx: Context, request: CreateAclsRequest) -> CreateAclsResponse {
    let allowed = authorized_acls(&cx, Operation::Alter).map(drop);
    let wanted: Vec<Result<Acl, Refusal>> =
        request.creations.iter().map(|c| allowed.clone().and_then(|()| parse_acl(c))).collect();
    let new: Vec<Acl> = wanted.iter().filter_map(|w| w.clone().ok()).collect();
    let written = change(&cx, move |acls| acls.extend(new)).await;
    let results = wanted.into_iter().map(|wanted| match wanted.map(drop).and_then(|()| written.clone()) {
        Ok(()) => AclCreationResult::default(),
        Err((error, why)) => {
            AclCreationResult::default().with_error_code(error.code()).with_error_message(Some(text(why)))
        }
    });
    CreateAclsResponse::default().with_results(results.collect())
}

pub(crate) async fn delete(cx: Context, request: DeleteAclsRequest) -> DeleteAclsResponse {
    let allowed = authorized_acls(&cx, Operation::Alter).map(drop);
    let parse = |f: DeleteAclsFilter| {
        parse_filter(
            (f.resource_type_filter, f.pattern_type_filter, f.resource_name_filter),
            (f.principal_filter, f.host_filter),
            (f.operation, f.permission_type),
        )
    };
    let filters: Vec<Result<Filter, Refusal>> =
        request.filters.into_iter().map(|f| allowed.clone().and_then(|()| parse(f))).collect();
    let wanted = filters.clone();
    let found = change(&cx, move |acls| {
        let found: Vec<Vec<Acl>> = wanted
            .iter()
            .map(|w| w.iter().flat_map(|w| acls.iter().filter(|a| w.matches(a))).cloned().collect())
            .collect();
        acls.retain(|acl| !wanted.iter().flatten().any(|w| w.matches(acl)));
        found
    });
    let found = found.await;
    let results = filters.into_iter().enumerate().map(|(i, filter)| {
        let result = DeleteAclsFilterResult::default();
        match filter.map(drop).and_then(|()| found.clone()) {
            Ok(found) => result.with_matching_acls(found[i].iter().map(describe_deleted).collect()),
            Err((error, why)) => result.with_error_code(error.code()).with_error_message(Some(text(why))),
        }
    });
    DeleteAclsResponse::default().with_filter_results(results.collect())
}

fn describe_deleted(acl: &Acl) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl::default()
        .with_resource_type(acl.kind as i8)
        .with_resource_name(text(&acl.name))
        .with_pattern_type(acl.pattern as i8)
        .with_principal(text(&acl.principal))
        .with_host(text(&acl.host))
        .with_operation(acl.operation as i8)
        .with_permission_type(acl.permission as i8)
}

/// Changes the ACLs durably. Does nothing if no authorizer is configured.
async fn change<T: Default + Send + 'static>(
    cx: &Context,
    change: impl FnOnce(&mut std::collections::BTreeSet<Acl>) -> T + Send + 'static,
) -> Result<T, Refusal> {
    let shared: Arc<Shared> = cx.shared.clone();
    let done = run_blocking(move || match &shared.acls {
        None => Ok(T::default()),
        Some(acls) => acls.change(&shared.data, change).map_err(|error| {
            tracing::error!(%error, "the access control lists cannot be written");
            ResponseError::KafkaStorageError
        }),
    });
    done.await.map_err(refusal)
}

/// Validates a requested ACL.
fn parse_acl(wanted: &AclCreation) -> Result<Acl, Refusal> {
    let kind = ResourceType::from_code(wanted.resource_type)
        .ok_or_else(|| invalid_request("Invalid resourceType"))?;
    let pattern = PatternType::from_code(wanted.resource_pattern_type)
        .ok_or_else(|| invalid_request("Invalid patternType"))?;
    let operation =
        Operation::from_code(wanted.operation).ok_or_else(|| invalid_request("Invalid operation"))?;
    let permission = Permission::from_code(wanted.permission_type)
        .ok_or_else(|| invalid_request("Invalid permissionType"))?;
    if wanted.resource_name.is_empty() {
        return Err(invalid_request("Resource name should not be empty"));
    }
    if kind == ResourceType::Cluster && *wanted.resource_name != *CLUSTER {
        return Err(invalid_request("The only valid name for the CLUSTER resource is kafka-cluster"));
    }
    if !wanted.principal.contains(':') {
        let why = format!("Could not parse principal from `{}` (no colon is present)", &*wanted.principal);
        return Err((ResponseError::InvalidRequest, why));
    }
    let owned = |text: &StrBytes| text.to_string();
    let (name, principal, host) =
        (owned(&wanted.resource_name), owned(&wanted.principal), owned(&wanted.host));
    Ok(Acl { kind, pattern, name, principal, host, operation, permission })
}

/// Builds a filter from the codes and strings of a request.
fn parse_filter(
    (kind, pattern, name): (i8, i8, Option<StrBytes>),
    (principal, host): (Option<StrBytes>, Option<StrBytes>),
    (operation, permission): (i8, i8),
) -> Result<Filter, Refusal> {
    /// Decodes a code. `None` stands for "any".
    fn code_or_any<T>(code: i8, from_code: impl FnOnce(i8) -> Option<T>) -> Result<Option<T>, Refusal> {
        match code {
            ANY => Ok(None),
            code => {
                from_code(code).map(Some).ok_or_else(|| invalid_request("The filter has an unknown element"))
            }
        }
    }
    let owned = |text: Option<StrBytes>| text.map(|t| t.to_string());
    Ok(Filter {
        kind: code_or_any(kind, ResourceType::from_code)?,
        name: owned(name),
        pattern: match pattern {
            MATCH => PatternFilter::Match,
            pattern => {
                code_or_any(pattern, PatternType::from_code)?.map_or(PatternFilter::Any, PatternFilter::Only)
            }
        },
        principal: owned(principal),
        host: owned(host),
        operation: code_or_any(operation, Operation::from_code)?,
        permission: code_or_any(permission, Permission::from_code)?,
    })
}
