generatorName: java
library: restclient # or webclient
outputDir: java
globalProperties:
  apis: Backend
  # The bodies of the backend's calls and of the webhooks, and their variants. The generator adds the types of their fields.
  models: "ClaimRequest,AvailabilityRequest,Confirm,Extend,WhichWin,Redeem,Unredeem,CancelCoupon,\
    Win,Availability,ClaimOfUser,CancelledClaim,Coupons,CampaignStatus,Choices,Problem,CouponEvent,CampaignEvent,\
    Waiting,LeftTheLine,IssuedCoupon,PendingCoupon"
  generateRecursiveDependentModels: true
  supportingFiles: ''
